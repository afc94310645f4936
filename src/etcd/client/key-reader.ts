import type { IRangeRequest } from 'etcd3';
import { pause } from '../../util/async.ts';
import { EtcdError } from '../errors.ts';
import type { Connection } from './connection.ts';
import {
  FIRST_KEY,
  isBelow,
  type KeyRange,
  type Page,
  type RangeResult,
  readLocalRange,
  type ReadPage,
  toPage,
  toPageRequest,
  toRange,
} from './keys.ts';
import { GROUP_PAGE_SIZE } from './walk.ts';

/** A request that counts this many keys is followed by a pause. */
const EXPENSIVE_KEYS = 5000;
/** So is one that takes this much longer than the round trip, because etcd also visits deleted keys until it compacts them. */
const EXPENSIVE_MS = 100;
/** The pause is this many times as long as the request, so most writes do not wait at all. */
const PAUSE_FACTOR = 2;
/** How often etcd may count its keys. With the last request and a command's single counts, that stays within 25. */
const MAX_COUNTS = 19;
/** Counting fewer keys costs less than the request does. */
const MANY_KEYS = 200;

interface ReaderOptions {
  /** By default, the revision of the first response. */
  revision?: number;
  /** No request starts later than this. */
  timeLimitMs?: number;
  requestTimeoutMs?: number;
}

/**
 * Reads many keys of a member that serves clients, at one revision. It pauses after each expensive request, does not request a
 * large range twice, and stops at its limits. Send one request at a time. Every method throws an `EtcdError`.
 * A drill and the deletion at NOSPACE need neither pauses nor limits, because no client can write there.
 */
export class KeyReader {
  /** 0 until the first page. */
  revision: number;
  readonly #connection: Connection;
  readonly #options: ReaderOptions;
  readonly #startedAt = performance.now();
  /** The large ranges, the largest first. */
  readonly #known: (KeyRange & Page)[] = [];
  #counted = 0;
  /** etcd has at least this many keys. */
  #largestCount = 0;
  #pausedUntil = 0;
  /** The duration of the fastest request. */
  #roundTripMs: number | undefined;

  constructor(connection: Connection, options: ReaderOptions = {}) {
    this.#connection = connection;
    this.#options = options;
    this.revision = options.revision ?? 0;
  }

  readonly readPage: ReadPage = async (range, limit) => {
    const known = this.#known.find((one) => contains(range, one));
    const page = await (known ? this.#readAround(known, range, limit) : this.#requestPage(range, limit));
    const [first] = page.keys;
    if (first && page.count >= MANY_KEYS && page.count !== known?.count) {
      this.#known.push({ ...page, from: first.key, below: range.below });
      this.#known.sort((a, b) => b.count - a.count);
    }
    this.#largestCount = Math.max(this.#largestCount, page.count);
    return page;
  };

  /** Counts the keys with a prefix. */
  async count(prefix: string): Promise<number> {
    return (await this.readPage(toRange(prefix), GROUP_PAGE_SIZE)).count;
  }

  /** Sends a request as it is, with its own revision. */
  async request(request: IRangeRequest): Promise<RangeResult> {
    this.checkLimits();
    const pauseMs = this.#pausedUntil - performance.now();
    if (pauseMs > 0) await pause(pauseMs, this.#connection.signal);
    const sentAt = performance.now();
    let count = 0;
    try {
      const result = await readLocalRange(this.#connection, request, this.#options.requestTimeoutMs);
      count = result.count;
      return result;
    } finally {
      const tookMs = performance.now() - sentAt;
      const isSlow = tookMs - (this.#roundTripMs ?? 0) >= EXPENSIVE_MS;
      this.#roundTripMs = Math.min(tookMs, this.#roundTripMs ?? Infinity);
      if (count >= EXPENSIVE_KEYS || (request.range_end && isSlow))
        this.#pausedUntil = performance.now() + PAUSE_FACTOR * tookMs;
      this.#counted += count;
      this.#largestCount = Math.max(this.#largestCount, count);
    }
  }

  /** Throws if no further request is allowed, or if less than `reserveMs` would be left after the current pause. */
  checkLimits(reserveMs = 0): void {
    const { timeLimitMs = Infinity } = this.#options;
    if (Math.max(performance.now(), this.#pausedUntil) + reserveMs > this.#startedAt + timeLimitMs)
      throw new EtcdError('cancelled', `that does not fit into the time limit of ${timeLimitMs / 1000} s`);
    if (this.#counted > MAX_COUNTS * Math.max(MANY_KEYS, this.#largestCount))
      throw new EtcdError('cancelled', `etcd would have to count its keys more than ${MAX_COUNTS} times`);
  }

  async #requestPage(range: KeyRange, limit: number): Promise<Page> {
    const result = await this.request(toPageRequest(range, limit, this.revision));
    this.revision ||= result.revision;
    return toPage(result);
  }

  /** Requests only the keys before and after a known range. */
  async #readAround(known: KeyRange & Page, { from, below }: KeyRange, limit: number): Promise<Page> {
    const parts: Page[] = [known];
    if (!from.equals(known.from)) parts.unshift(await this.readPage({ from, below: known.from }, limit));
    if (!below.equals(known.below)) parts.push(await this.readPage({ from: known.below, below }, limit));
    return parts.reduce((page, next) => ({
      keys: page.keys.length < page.count ? page.keys : [...page.keys, ...next.keys],
      count: page.count + next.count,
    }));
  }
}

const contains = (outer: KeyRange, inner: KeyRange): boolean =>
  outer.from.compare(inner.from) <= 0 &&
  (inner.below.equals(outer.below) || (!inner.below.equals(FIRST_KEY) && isBelow(inner.below, outer.below)));
