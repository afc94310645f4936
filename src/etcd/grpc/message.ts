import { type Field, readFields, WIRE_TYPE } from '../../util/protobuf.ts';
import { EtcdError } from '../errors.ts';

// Reads and writes etcd's messages by field number, because loading a protobuf library takes longer than the guard's probe.

/** A decoded protobuf message. A missing field is 0, empty or false, as in protobuf. */
export class Message {
  private readonly fields: Field[];

  /** @throws EtcdError if the bytes are not a protobuf message */
  constructor(data: Buffer) {
    this.fields = [...readFields(data, throwUnreadable)];
  }

  /** Returns an int64 as a decimal string, which `parseInteger` accepts. */
  getSigned = (id: number): string => BigInt.asIntN(64, this.getVarint(id)).toString();
  getUnsigned = (id: number): string => this.getVarint(id).toString();
  /** Returns the ID of a member or a cluster in hexadecimal. */
  getId = (id: number): string => this.getVarint(id).toString(16);
  isTrue = (id: number): boolean => this.getVarint(id) === 1n;
  getBytes = (id: number): Buffer => this.listBytes(id).at(-1) ?? Buffer.alloc(0);
  getString = (id: number): string => this.getBytes(id).toString();
  getStrings = (id: number): string[] => this.listBytes(id).map(String);
  getMessages = (id: number): Message[] => this.listBytes(id).map((data) => new Message(data));

  private getVarint(id: number): bigint {
    return BigInt(
      this.fields.findLast((field) => field.id === id && field.varint !== undefined)?.varint ?? 0,
    );
  }

  private listBytes(id: number): Buffer[] {
    return this.fields
      .filter((field) => field.id === id && field.varint === undefined)
      .map(({ bytes }) => bytes);
  }
}

function throwUnreadable(problem: string): never {
  throw new EtcdError('other', `the member's response cannot be read: ${problem}`);
}

type Value = bigint | number | boolean | string | Buffer;

/** Encodes a protobuf message from its fields by number. An array is a repeated field. */
export const encodeMessage = (fields: Readonly<Record<number, Value | readonly Value[]>>): Buffer =>
  Buffer.concat(
    Object.entries(fields).flatMap(([field, values]) =>
      [values].flat().map((value) => encodeField(BigInt(field) << 3n, value)),
    ),
  );

function encodeField(tag: bigint, value: Value): Buffer {
  if (typeof value !== 'string' && typeof value !== 'object')
    return Buffer.from([...encodeVarint(tag), ...encodeVarint(BigInt(value))]);
  const bytes = Buffer.from(value);
  const head = [...encodeVarint(tag | BigInt(WIRE_TYPE.bytes)), ...encodeVarint(BigInt(bytes.length))];
  return Buffer.concat([Buffer.from(head), bytes]);
}

function encodeVarint(value: bigint): number[] {
  return value < 128n ? [Number(value)] : [Number(value % 128n) + 128, ...encodeVarint(value / 128n)];
}

export const STATUS_METHOD = '/etcdserverpb.Maintenance/Status';
