/**
 * The messages that precede the hello when a leaf connects a named space:
 *
 *     leaf    `hsp` 1 · the space's name · its cluster id, if it has one · the members that it is linked to · flags
 *             · with flag 4: its rights so far, as an `hsp` 3 · its confirmed events
 *     member  `hsp` 3 · whether the app decided · the key prefixes that the leaf may read · those that it may write
 *             · 1, if those are fewer than in the request and the holders lack some of its events
 *     member  `hsp` 4 · some members' addresses; with flag 2, and again at any time when they change
 *     member  `hsp` 2 · its node id · copies · the holder list · the holders' names and addresses
 *
 * The dialled member sends `hsp` 3 if the leaf has a token, also before it refuses for want of a right.
 * A member refuses by closing the connection. The leaf sends nothing else until it has the answer.
 * Later versions may append fields.
 */
import { Clock } from '../../../crdts/causality/clock.ts';
import { decodeUtf8, encodeUtf8, Reader, refuseUnless, Writer } from '../../../crdts/encoding/bytes.ts';
import { NODE_ID_BYTES } from './messages.ts';
import { COPIES_MAX, type CopyCount, ENTRIES_MAX, type HolderList, readList, writeList } from './spaces.ts';
import { hex, unhex } from './terms.ts';

/** The query of the WebSocket URL. The name is not in the URL, because proxies log it. */
export const SPACE_QUERY = 'space=1';

/** A member without a cluster key sends this first. It looks like a hello, so a leaf with a token fails at once. */
export const NO_KEY = 0x90;

/** The most links that a request lists. */
export const LINKED_MAX = 16;
/** The most members that `hsp` 4 lists. */
export const MEMBERS_MAX = 16;
const ADDRESSES_MAX = 16;
const PREFIXES_MAX = 100;

const REQUEST = [0x68, 0x73, 0x70, 1];
const ANSWER = [0x68, 0x73, 0x70, 2];
const ACCESS = [0x68, 0x73, 0x70, 3];
const MEMBERS = [0x68, 0x73, 0x70, 4];

export interface SpaceRequest {
  readonly name: string;
  readonly cluster: string | null;
  /** A relay prefers the other holders. */
  readonly linked: readonly string[];
  /** Whether the leaf wants the members' addresses. A store that has the default space knows them. */
  readonly readsMembers?: boolean;
  /** Set by a leaf that a member has told to give up a right. It does that only if the cluster has its events. */
  readonly held?: HeldCopy | undefined;
}

export interface HeldCopy {
  readonly access: SpaceAccess;
  /** See src/core/spaces/confirmed-events.ts. */
  readonly events: Clock;
}

/** The key prefixes that a user may read and write in one space. `read` includes `write`, and is empty for no right. */
export interface SpaceAccess {
  readonly read: readonly string[];
  readonly write: readonly string[];
  /** Whether `authorize` has decided, and not the token. */
  readonly isFromApp: boolean;
}

/** What `hsp` 3 says. */
export interface AccessMessage extends SpaceAccess {
  /** Set if the holders lack events of `SpaceRequest.held`. The leaf then keeps its rights and its copy. */
  readonly isHistoryLost?: true;
}

export interface Holder {
  readonly node: string;
  readonly name: string;
  readonly addresses: readonly string[];
}

export interface SpaceAnswer {
  /** The holder that the leaf syncs with. It differs from the dialled member if that one relays. */
  readonly node: string;
  readonly copies: CopyCount;
  readonly list: HolderList;
  readonly holders: readonly Holder[];
}

export function encodeRequest({ name, cluster, linked, readsMembers, held }: SpaceRequest): Uint8Array {
  const writer = writerOf(REQUEST);
  writer.blob(encodeUtf8(name));
  writer.blob(unhex(cluster ?? ''));
  writer.varint(linked.length);
  for (const node of linked) writer.bytes(unhex(node));
  // A member of 0.6.0 sends the rights only if flag 1 is set.
  writer.byte(1 + (readsMembers ? 2 : 0) + (held ? 4 : 0));
  if (held) {
    writer.blob(encodeAccess(held.access));
    held.events.write(writer);
  }
  return writer.finish();
}

/** Does not check the name. Throws `Malformed`. */
export function decodeRequest(bytes: Uint8Array): SpaceRequest {
  refuseUnless(startsWith(bytes, REQUEST), 'the request for a space');
  const reader = new Reader(bytes, REQUEST.length);
  const request = { name: readText(reader), cluster: readCluster(reader), linked: readAll(reader, LINKED_MAX, readId) };
  const flags = reader.done ? 0 : reader.byte();
  return {
    ...request,
    ...((flags & 2) !== 0 && { readsMembers: true }),
    ...((flags & 4) !== 0 && { held: readHeld(reader) }),
  };
}

function readHeld(reader: Reader): HeldCopy {
  const access = decodeAccess(reader.blob());
  refuseUnless(access !== null, "a leaf's rights");
  return { access: access as SpaceAccess, events: Clock.read(reader) };
}

export function encodeAccess({ isFromApp, read, write, isHistoryLost }: AccessMessage): Uint8Array {
  const writer = writerOf(ACCESS);
  writer.byte(Number(isFromApp));
  for (const prefixes of [read, write]) {
    writer.varint(prefixes.length);
    for (const prefix of prefixes) writer.blob(encodeUtf8(prefix));
  }
  if (isHistoryLost) writer.byte(1);
  return writer.finish();
}

/** Returns null for any other kind of message. Throws `Malformed`. */
export function decodeAccess(bytes: Uint8Array): AccessMessage | null {
  if (!startsWith(bytes, ACCESS)) return null;
  const reader = new Reader(bytes, ACCESS.length);
  const readPrefixes = (): string[] => readAll(reader, PREFIXES_MAX, readText);
  const access = { isFromApp: reader.byte() === 1, read: readPrefixes(), write: readPrefixes() };
  return !reader.done && reader.byte() === 1 ? { ...access, isHistoryLost: true } : access;
}

export function encodeAnswer({ node, copies, list, holders }: SpaceAnswer): Uint8Array {
  const writer = writerOf(ANSWER);
  writer.bytes(unhex(node));
  writer.varint(copies === 'all' ? 0 : copies);
  writeList(writer, list);
  writeHolders(writer, holders);
  return writer.finish();
}

/** Returns null for any other kind of message. Throws `Malformed`. */
export function decodeAnswer(bytes: Uint8Array): SpaceAnswer | null {
  if (!startsWith(bytes, ANSWER)) return null;
  const reader = new Reader(bytes, ANSWER.length);
  const node = readId(reader);
  const copies = reader.varint();
  refuseUnless(copies <= COPIES_MAX, 'the number of copies');
  const list = readList(reader);
  const holders = readAll(reader, ENTRIES_MAX, readHolder);
  return { node, copies: copies === 0 ? 'all' : copies, list, holders };
}

export function encodeMembers(members: readonly Holder[]): Uint8Array {
  const writer = writerOf(MEMBERS);
  writeHolders(writer, members);
  return writer.finish();
}

/** Returns null for any other kind of message. Throws `Malformed`. */
export const decodeMembers = (bytes: Uint8Array): Holder[] | null =>
  startsWith(bytes, MEMBERS) ? readAll(new Reader(bytes, MEMBERS.length), MEMBERS_MAX, readHolder) : null;

function writeHolders(writer: Writer, holders: readonly Holder[]): void {
  writer.varint(holders.length);
  for (const holder of holders) {
    writer.bytes(unhex(holder.node));
    writer.blob(encodeUtf8(holder.name));
    writer.varint(holder.addresses.length);
    for (const address of holder.addresses) writer.blob(encodeUtf8(address));
  }
}

const readHolder = (reader: Reader): Holder => ({
  node: readId(reader),
  name: readText(reader),
  addresses: readAll(reader, ADDRESSES_MAX, readText),
});

function writerOf(start: readonly number[]): Writer {
  const writer = new Writer();
  for (const byte of start) writer.byte(byte);
  return writer;
}

const startsWith = (bytes: Uint8Array, start: readonly number[]): boolean =>
  start.every((byte, i) => bytes[i] === byte);
const readText = (reader: Reader): string => decodeUtf8(reader.blob());
const readId = (reader: Reader): string => hex(reader.bytes(NODE_ID_BYTES));

function readCluster(reader: Reader): string | null {
  const bytes = reader.blob();
  refuseUnless(bytes.length === 0 || bytes.length === NODE_ID_BYTES, 'a cluster id');
  return hex(bytes) || null;
}

function readAll<Item>(reader: Reader, countMax: number, read: (reader: Reader) => Item): Item[] {
  const length = reader.varint();
  refuseUnless(length <= countMax, 'a count');
  return Array.from({ length }, () => read(reader));
}
