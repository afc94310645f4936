import { type Code, CODES, explainCode } from '../codes.ts';
import { findChatService, type SinksConfig } from '../config/sinks.ts';
import type { Diagnostic } from '../errors.ts';
import { escapeControls, shortenText, stringifyJson } from '../util/format.ts';
import type { Redactor } from '../util/redact.ts';
import { post, SINK_TIMEOUT_MS, trySink } from './send.ts';

/** A message for people in a chat. All of its strings may come from a cluster. */
export interface Notification {
  /** The command that sends it, for example `drill`. */
  command: string;
  /** Undefined if it is unknown, or if the message is about several clusters. */
  cluster: string | undefined;
  summary: string;
  nextStep?: string | undefined;
  /** The codes of the problems, the main one first. */
  codes?: readonly Code[];
  /** Otherwise it is only sent with NOTIFY_ON=always. */
  isProblem: boolean;
  /** A short report for programs. */
  report: object;
}

/** Chat services limit messages per minute, and no later request repeats a lost alert. */
const MAX_WAIT_MS = 60_000;
/** The limit for one notification, with all its attempts. */
export const NOTIFY_TIMEOUT_MS = MAX_WAIT_MS + SINK_TIMEOUT_MS;

/**
 * Posts to NOTIFY_WEBHOOK_URL, if it is set and NOTIFY_ON asks for this message. Never throws.
 * @param context.signal ends the request. If it was aborted before, the message about that is still sent
 * @returns a warning if that failed
 */
export function notify(
  notification: Notification,
  { webhook, proxies }: SinksConfig,
  { redactor, signal: shutdown }: { redactor: Redactor; signal: AbortSignal },
): Promise<Diagnostic[]> {
  const url = notification.isProblem || webhook?.isAlways ? webhook?.url : undefined;
  return trySink('send a notification', 'NOTIFY_WEBHOOK_URL', url, (target) => {
    const limits = shutdown.aborted
      ? { signal: AbortSignal.timeout(SINK_TIMEOUT_MS) }
      : {
          signal: AbortSignal.any([shutdown, AbortSignal.timeout(NOTIFY_TIMEOUT_MS)]),
          maxWaitMs: MAX_WAIT_MS,
        };
    const body = stringifyJson(buildPayload(redactor.data(notification), target));
    return post({ url: target, body, contentType: 'application/json' }, { ...limits, proxies, isChat: true });
  });
}

/** Together they stay below Discord's limit of 2,000 characters. The next step also gets what the summary leaves. */
const MAX_SUMMARY = 1150;
const MAX_NEXT_STEP = 500;
const MAX_CLUSTER = 150;
const MAX_CODES = 3;

const formatCodes = (codes: readonly Code[]): string => [...new Set(codes)].slice(0, MAX_CODES).join(', ');

/** Escaped, a section of the manual could not be copied. This replaces it with the command that prints its address. */
const pointToHelp = (text: string, codes: readonly Code[]): string =>
  text.replaceAll(/docs\/([\w-]+\.md#[\w-]+)/g, (pointer, section: string) => {
    const code = [...codes, ...CODES].find((one) => explainCode(one).pages.includes(section));
    return code === undefined ? pointer : `etcd-upkeep help ${code}`;
  });

/** Discord's flag for a message without link previews. */
const SUPPRESS_EMBEDS = 4;

function buildPayload(notification: Notification, url: URL): object {
  const { command, cluster, summary, nextStep, codes = [], report } = notification;
  const where = cluster === undefined ? '' : ` on ${toPlainText(cluster, MAX_CLUSTER)}`;
  const plainSummary = toPlainText(pointToHelp(summary, codes), MAX_SUMMARY);
  const maxNextStep = MAX_NEXT_STEP + MAX_SUMMARY - plainSummary.length;
  const lines = [
    `etcd-upkeep ${command}${where}`,
    plainSummary,
    ...(nextStep === undefined
      ? []
      : [`Next step: ${toPlainText(pointToHelp(nextStep, codes), maxNextStep)}`]),
    ...(codes.length === 0 ? [] : [`Code: ${formatCodes(codes)} (etcd-upkeep help ${codes[0]})`]),
  ];
  const text = lines.join('\n');
  const service = findChatService(url);
  // Google Chat rejects unknown fields.
  if (service === 'Google Chat') return { text };
  if (service === 'Feishu') return { msg_type: 'text', content: { text } };
  if (service === 'DingTalk' || service === 'WeCom') return { msgtype: 'text', text: { content: text } };
  if (service === 'Discord')
    return { text, report, content: text, allowed_mentions: { parse: [] }, flags: SUPPRESS_EMBEDS };
  // Gotify has no host of its own, and requires this field.
  if (url.pathname.endsWith('/message')) return { text, report, message: text };
  if (service !== 'Teams') return { text, report };
  // The workflow templates of Teams post only Adaptive Cards.
  const body = lines.map((line) => ({ type: 'TextBlock', text: line, wrap: true }));
  const content = { type: 'AdaptiveCard', version: '1.2', body };
  const card = { contentType: 'application/vnd.microsoft.card.adaptive', contentUrl: null, content };
  return { text, report, type: 'message', attachments: [card] };
}

/** Each service has its own escapes, so the characters of mentions and markup are replaced with similar ones. */
const HARMLESS: Readonly<Record<string, string>> = {
  '@': '(at)',
  '<': '‹',
  '>': '›',
  '[': '(',
  ']': ')',
  '&': '+',
  '`': "'",
  '*': '∗',
  '~': '∼',
  '#': '♯',
  '|': '¦',
};

/** People copy these into commands: the names of backups, and the chart's values in our advice. No part after a dot is a top-level domain. */
const COPIED_NAMES = [
  String.raw`\dZ-\d+.db(?:.zst)?(?:.age)?`,
  'backup(?:.copy)?.keep(?:Last|Hourly|Daily|Weekly|Monthly)',
  'backup.(?:ageRecipients|hostPath|lossApplications|lossThreshold|s3.existingSecret)',
  'defrag.maxPause',
  'drill.(?:image|kubernetes.(?:image|encryptionConfig))',
  'etcd.(?:dataDir|quotaBytes|tls.existingSecret)',
  'networkPolicy.credentials',
  'podSecurityContext.fsGroupChangePolicy',
  'securityContext.capabilities',
  'serviceAccount.annotations',
];
const COPIED_NAME = new RegExp(
  String.raw`(?:${COPIED_NAMES.join('|').replaceAll('.', String.raw`\[\.\]`)})(?![\p{L}\p{N}-])`,
  'gu',
);

/** Returns one line that mentions nobody and contains no link. Addresses look like `https[:]//example[.]com`. */
function toPlainText(text: string, maxLength: number): string {
  const plain = escapeControls(shortenText(text, maxLength).normalize('NFKC'))
    .replaceAll(/[@<>[\]&`*~#|]/g, (character) => HARMLESS[character] ?? '')
    // Emphasis begins with an underscore before a word. Those inside the name of a variable stay.
    .replaceAll(/(?<![\p{L}\p{N}])_/gu, 'ˍ')
    .replaceAll(/:(?=[/\\])|(?<=\b(?:mailto|tel|sms|xmpp)):(?=\S)/gi, '[:]')
    // Numbers and versions keep their dots, except for the last dot of an IPv4 address.
    .replaceAll(/[.。](?=[\p{L}\p{So}_])|(?<=\p{L}|\d\.\d+\.\d+)\.(?=\d)/gu, '[.]')
    .replaceAll(COPIED_NAME, (name) => name.replaceAll('[.]', '.'))
    // Before a parenthesis, the brackets from above would be the text of a Markdown link.
    .replaceAll('](', '] (');
  return shortenText(plain, maxLength);
}
