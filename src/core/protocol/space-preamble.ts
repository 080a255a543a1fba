/**
 * The two messages that precede the hello on the connection of a leaf that was opened with `space`:
 *
 *     leaf    `hsp` 1 · the space's name · its cluster id, if it has one · the members that it is linked to
 *     member  `hsp` 2 · its node id · copies · the holder list · the holders' names and addresses
 *
 * A member refuses by closing the connection. The leaf sends nothing else until it has the answer. A member that does
 * not know spaces says hello at once, and so never receives the leaf's data. Later versions may append fields.
 */
import { decodeUtf8, encodeUtf8, Reader, refuseUnless, Writer } from '../../../crdts/bytes.ts';
import { NODE_ID_BYTES } from './messages.ts';
import { COPIES_MAX, type CopyCount, ENTRIES_MAX, type HolderList, readList, writeList } from './spaces.ts';
import { hex, unhex } from './terms.ts';

/** The query of the WebSocket URL. The name is not in the URL, because proxies log it. */
export const SPACE_QUERY = 'space=1';

/** A member without a cluster key sends this first. It looks like a hello, so a leaf with a token fails at once. */
export const NO_KEY = 0x90;

/** The most links that a request lists. */
export const LINKED_MAX = 16;
const ADDRESSES_MAX = 16;

const REQUEST = [0x68, 0x73, 0x70, 1];
const ANSWER = [0x68, 0x73, 0x70, 2];

export interface SpaceRequest {
  readonly name: string;
  readonly cluster: string | null;
  /** A relay prefers the other holders. */
  readonly linked: readonly string[];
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

export function encodeRequest({ name, cluster, linked }: SpaceRequest): Uint8Array {
  const writer = writerOf(REQUEST);
  writer.blob(encodeUtf8(name));
  writer.blob(unhex(cluster ?? ''));
  writer.varint(linked.length);
  for (const node of linked) writer.bytes(unhex(node));
  return writer.finish();
}

/** Does not check the name. Throws `Malformed`. */
export function decodeRequest(bytes: Uint8Array): SpaceRequest {
  refuseUnless(startsWith(bytes, REQUEST), 'the request for a space');
  const reader = new Reader(bytes, REQUEST.length);
  return { name: readText(reader), cluster: readCluster(reader), linked: readAll(reader, LINKED_MAX, readId) };
}

export function encodeAnswer({ node, copies, list, holders }: SpaceAnswer): Uint8Array {
  const writer = writerOf(ANSWER);
  writer.bytes(unhex(node));
  writer.varint(copies === 'all' ? 0 : copies);
  writeList(writer, list);
  writer.varint(holders.length);
  for (const holder of holders) {
    writer.bytes(unhex(holder.node));
    writer.blob(encodeUtf8(holder.name));
    writer.varint(holder.addresses.length);
    for (const address of holder.addresses) writer.blob(encodeUtf8(address));
  }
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
  const holders = readAll(reader, ENTRIES_MAX, () => ({
    node: readId(reader),
    name: readText(reader),
    addresses: readAll(reader, ADDRESSES_MAX, readText),
  }));
  return { node, copies: copies === 0 ? 'all' : copies, list, holders };
}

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
