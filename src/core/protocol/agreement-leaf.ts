/**
 * The messages between a leaf and a member for agreement. They travel on a connection of their own.
 *
 *     member:  hello
 *     leaf:    since ─▶ revision      submit ─▶ answer      wait ─▶ woken      watch ─▶ rows, rows, …
 *
 * Each call has an id, can be cancelled, and can end with `failed`. `received` returns the member's send window, and
 * the member answers each `ping` with `pong`.
 *
 * A leaf in a named space first sends `enter`, and waits for a second `hello`. All names are then those of the space.
 */
import { decodeUtf8, Reader, refuseUnless, Writer } from '../../../crdts/encoding/bytes.ts';
import {
  readAnswer,
  readFlag,
  readKind,
  readList,
  readRequest,
  readRowChange,
  readText,
  writeAnswer,
  writeKind,
  writeList,
  writeRequest,
  writeRowChange,
  writeText,
} from './agreement-codec.ts';
import type { AgreementRequest, Answer, RowChange, RowKind, RowRange } from './agreement.ts';

/** Added to the query of the sync URL to ask for an agreement connection. */
export const AGREEMENT_QUERY = 'hearsay-agreement';

/** The open calls of one connection. `since` counts as a request. */
export const OPEN_MAX = { request: 256, wait: 1024, watch: 256 } as const;

/** A member sends no more while this many bytes are unconfirmed. A leaf confirms each quarter. */
export const LEAF_WINDOW_BYTES = 128 * 1024;

export type LeafCall =
  | { readonly type: 'since' }
  | { readonly type: 'submit'; readonly request: AgreementRequest }
  | { readonly type: 'wait'; readonly kind: RowKind; readonly name: string; readonly after: number }
  | { readonly type: 'watch'; readonly range: RowRange };

export type LeafMessage =
  | ({ readonly id: number } & (LeafCall | { readonly type: 'cancel' }))
  | { readonly type: 'received'; readonly bytes: number }
  | { readonly type: 'ping' }
  | { readonly type: 'enter'; readonly space: string };

export type Reply =
  | { readonly type: 'revision'; readonly revision: number }
  | { readonly type: 'answer'; readonly answer: Answer }
  | { readonly type: 'woken' }
  /** Changes to the rows of a watch, which starts with none. With `isLast`, the rows are those of `revision`. */
  | {
      readonly type: 'rows';
      readonly revision: number;
      readonly changes: readonly RowChange[];
      readonly isLast: boolean;
    }
  | { readonly type: 'failed'; readonly code: string; readonly message: string };

export type MemberMessage =
  | ({ readonly id: number } & Reply)
  /** Request ids count within `scope`, which depends on the leaf's token. */
  | { readonly type: 'hello'; readonly node: string; readonly scope: string }
  | { readonly type: 'pong' };

export const classOf = ({ type }: LeafCall): keyof typeof OPEN_MAX =>
  type === 'since' || type === 'submit' ? 'request' : type;

/** `G`. No sync message starts with it, so a leaf recognizes a member that takes the connection for a sync link. */
const MAGIC = 0x47;
/** A message's type is sent as its index in one of these two lists, so only append to them. */
const LEAF_TYPES = ['since', 'submit', 'wait', 'watch', 'cancel', 'received', 'ping', 'enter'] as const;
const MEMBER_TYPES = ['hello', 'revision', 'answer', 'woken', 'rows', 'failed', 'pong'] as const;

const shared = new Writer();

function begin(types: readonly string[], message: LeafMessage | MemberMessage): Writer {
  shared.reset().byte(MAGIC);
  shared.byte(types.indexOf(message.type));
  if ('id' in message) shared.varint(message.id);
  return shared;
}

function decode<Type, Message>(
  bytes: Uint8Array,
  types: readonly Type[],
  read: (reader: Reader, type: Type) => Message,
): Message {
  const reader = new Reader(bytes, 1);
  const type = types[reader.byte()];
  refuseUnless(bytes[0] === MAGIC && type !== undefined, 'not an agreement message');
  const message = read(reader, type);
  refuseUnless(reader.done, 'bytes after the end');
  return message;
}

export function writeRange(writer: Writer, { kind, name, isPrefix }: RowRange): void {
  writeKind(writer, kind);
  writer.byte(Number(isPrefix === true));
  writeText(writer, name);
}

export const readRange = (reader: Reader): RowRange => ({
  kind: readKind(reader),
  isPrefix: readFlag(reader),
  name: readText(reader),
});

export function encodeLeafMessage(message: LeafMessage): Uint8Array {
  const writer = begin(LEAF_TYPES, message);
  if (message.type === 'submit') writeRequest(writer, message.request);
  else if (message.type === 'watch') writeRange(writer, message.range);
  else if (message.type === 'received') writer.varint(message.bytes);
  else if (message.type === 'enter') writeText(writer, message.space);
  else if (message.type === 'wait') {
    writeKind(writer, message.kind);
    writeText(writer, message.name);
    writer.varint(message.after);
  }
  return writer.finish();
}

/** Throws `Malformed`. */
export const decodeLeafMessage = (bytes: Uint8Array): LeafMessage =>
  decode(bytes, LEAF_TYPES, (reader, type): LeafMessage => {
    if (type === 'ping') return { type };
    if (type === 'enter') return { type, space: readText(reader) };
    if (type === 'received') return { type, bytes: reader.varint() };
    const id = reader.varint();
    if (type === 'submit') return { type, id, request: readRequest(reader) };
    if (type === 'watch') return { type, id, range: readRange(reader) };
    if (type === 'wait') return { type, id, kind: readKind(reader), name: readText(reader), after: reader.varint() };
    return { type, id };
  });

export function encodeMemberMessage(message: MemberMessage): Uint8Array {
  const writer = begin(MEMBER_TYPES, message);
  if ('revision' in message) writer.varint(message.revision);
  if (message.type === 'answer') writeAnswer(writer, message.answer);
  else if (message.type === 'hello') for (const text of [message.node, message.scope]) writeText(writer, text);
  else if (message.type === 'failed') for (const text of [message.code, message.message]) writeText(writer, text);
  else if (message.type === 'rows') {
    writeList(writer, message.changes, writeRowChange);
    writer.byte(Number(message.isLast));
  }
  return writer.finish();
}

/** Throws `Malformed`. */
export const decodeMemberMessage = (bytes: Uint8Array): MemberMessage =>
  decode(bytes, MEMBER_TYPES, (reader, type): MemberMessage => {
    if (type === 'pong') return { type };
    if (type === 'hello') return { type, node: readText(reader), scope: decodeUtf8(reader.blob()) };
    const id = reader.varint();
    if (type === 'woken') return { type, id };
    if (type === 'answer') return { type, id, answer: readAnswer(reader) };
    if (type === 'failed') return { type, id, code: readText(reader), message: decodeUtf8(reader.blob()) };
    const revision = reader.varint();
    if (type === 'revision') return { type, id, revision };
    return { type, id, revision, changes: readList(reader, readRowChange), isLast: readFlag(reader) };
  });
