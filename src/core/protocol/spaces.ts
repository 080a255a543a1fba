/**
 * The messages that members exchange about spaces, and their encoding. They travel on the link between two members, in
 * a lane of their own: each starts with `SPACES_BYTE`, and the default space's replica never sees it.
 *
 * A message that carries a holder list is *fenced*: what it says counts only at a receiver that has the same list.
 * Every field is checked when it is decoded. A message of an unknown type is ignored.
 *
 * A release with a fixed number of copies must not act on a changed number, or on zones. A message that depends on them
 * has `LATER` added to its type, so that such a release ignores it.
 *
 * A *lane* is explained in src/runtime/mesh/lanes.ts, a *holder list* and its states in src/core/spaces/holder-list.ts,
 * and *directory rows* in src/core/spaces/directory.ts. A slot's *sum* is the XOR of its rows' digests. The items of
 * `TYPES`, `HOLDER_STATES` and `CHANNEL_KINDS` are encoded as their positions, so those lists must keep their order.
 */
import { decodeUtf8, encodeUtf8, Reader, refuseUnless, Writer } from '../../../crdts/encoding/bytes.ts';
import { NODE_ID_BYTES } from './messages.ts';
import { hex, unhex } from './terms.ts';
import { unreachable } from './unreachable.ts';

export const SPACES_BYTE = 0x53;

/** The number of slots. It must never change, because that would move every space. */
export const SLOTS = 1_024;
/** Holder lists are compared in this many groups. */
export const LIST_GROUPS = 32;
/** Directory rows per message. */
export const ROWS_MAX = 200;
/** Entries per holder list, and participants per cluster. Both include former members. */
export const ENTRIES_MAX = 1_000;
/** The most copies that a cluster can ask for, other than `all`. */
export const COPIES_MAX = 50;
/** The longest name of a zone, in UTF-8 bytes. */
export const ZONE_BYTES_MAX = 64;
/** The greatest weight of a member. Weights are sent in thousandths. */
export const WEIGHT_MAX = 1_000;
export const WEIGHT_STEPS = 1_000;

/** How many members hold each space. */
export type CopyCount = number | 'all';

export const HOLDER_STATES = ['released', 'pending', 'ready', 'draining'] as const;
export type HolderState = (typeof HOLDER_STATES)[number];

/** What one member has declared about one slot. */
export interface HolderEntry {
  readonly node: string;
  /** 0 if the member that enabled spaces has made the entry on this one's behalf. */
  readonly version: number;
  readonly state: HolderState;
  /** The holders that this member knows to be removed from the cluster, sorted. */
  readonly noted: readonly string[];
  /**
   * The number of copies that the holder has adopted, followed by the earlier ones from which it has not caught up yet.
   * Left out, it is the number with which spaces were enabled.
   */
  readonly copies?: readonly CopyCount[] | undefined;
}

/** Sorted by node. Empty while the slot's list is unknown. */
export type HolderList = readonly HolderEntry[];

/** A member that runs spaces. Only that member changes its entry. */
export interface Participant {
  readonly node: string;
  readonly version: number;
  /** It is about to leave, and owns no slots. */
  readonly isDraining: boolean;
  /** Left out for a release that has no zones and cannot change the number of copies. */
  readonly site?: Site | undefined;
}

/** Where a member is, and its relative share of the slots. */
export interface Site {
  /** Empty if it has none. */
  readonly zone: string;
  readonly weight: number;
}

/** The latest change of the number of copies. */
export interface CopiesChange {
  /** 1 for the first change. */
  readonly version: number;
  readonly copies: CopyCount;
}

/** A directory row, as far as members compare it. */
export interface RowDigest {
  readonly name: string;
  /** 64 bits. Equal for copies with the same clock, GC watermarks and contents. */
  readonly digest: bigint;
  readonly isDeleted: boolean;
}

export interface Fence {
  readonly slot: number;
  readonly list: HolderList;
}

/**
 * Why a channel is opened.
 *
 *     sync    a holder has work for the other holders
 *     pull    the directories differ; neither side involves further holders
 *     live    a guest copy is in use; the holder keeps the space loaded and sends its changes
 *     offer   a guest copy hands over its data; the holder sends no records back
 *     hint    a sloppy write asks a member that is not a holder to keep a copy
 */
export const CHANNEL_KINDS = ['sync', 'pull', 'live', 'offer', 'hint'] as const;
export type ChannelKind = (typeof CHANNEL_KINDS)[number];

/** The messages of channels. The side with the lower node id opens those with even ids. */
export type ChannelMessage =
  | ({ readonly type: 'open'; readonly id: number; readonly name: string; readonly kind: ChannelKind } & Fence)
  /** Opens a channel that the platform handles, such as a forwarded request. */
  | { readonly type: 'tunnel'; readonly id: number; readonly header: Uint8Array }
  | { readonly type: 'data'; readonly id: number; readonly bytes: Uint8Array }
  | { readonly type: 'close'; readonly id: number; readonly code: string; readonly reason: string }
  /** This many more bytes have arrived, over all channels. */
  | { readonly type: 'credit'; readonly count: number };

export type Question =
  /** May the sender enable spaces? */
  | { readonly type: 'propose'; readonly id: number }
  /** Which rows does the slot have after this name? */
  | ({ readonly type: 'ask-rows'; readonly id: number; readonly after: string } & Fence)
  /** Which of these rows does the receiver have, unchanged? It adopts the deletions among them. */
  | ({ readonly type: 'offer'; readonly id: number; readonly rows: readonly RowDigest[] } & Fence)
  /** Which rows, in any slot, start with the prefix and follow this name? */
  | { readonly type: 'ask-names'; readonly id: number; readonly prefix: string; readonly after: string };

/** Answers any question. It describes durable state. */
export interface Answer {
  readonly type: 'answer';
  readonly id: number;
  /** False if the proposal is refused, or the lists differ. */
  readonly isAccepted: boolean;
  /** For `ask-rows`: the sender has compared the slot with another holder since it started. */
  readonly isVerified: boolean;
  readonly rows: readonly RowDigest[];
  /** For `propose`: the slots in which the sender has restored rows. It is left out if there are none. */
  readonly slots?: readonly number[] | undefined;
}

export type ControlMessage =
  | Question
  | Answer
  /** Sent when a lane opens, when the settings change, and periodically. */
  | (Settings & {
      readonly type: 'summary';
      /** One hash per group of holder lists. */
      readonly lists: readonly bigint[];
      /** One hash of the sums of the slots that both sides hold. */
      readonly sums: bigint;
    })
  /** With `isAsked`, the receiver replies with its own lists of these slots. */
  | { readonly type: 'lists'; readonly isAsked: boolean; readonly lists: readonly Fence[] }
  /** Replies to a summary whose `sums` differ. */
  | { readonly type: 'sums'; readonly sums: readonly (readonly [slot: number, sum: bigint])[] };

export type SpacesMessage = ChannelMessage | ControlMessage;

/** A type's code is its position. */
const TYPES = [
  'data',
  'credit',
  'open',
  'tunnel',
  'close',
  'summary',
  'lists',
  'sums',
  'propose',
  'ask-rows',
  'offer',
  'ask-names',
  'answer',
] as const;

/** Added to a message's type, and to the state of a holder entry that has `copies`. */
const LATER = 0x80;
/** The adopted number of copies, the greatest earlier one, and `all`. */
const ENTRY_COPIES_MAX = 3;

const writer = new Writer();

export function encodeSpacesMessage(message: SpacesMessage): Uint8Array {
  writer.reset().byte(SPACES_BYTE);
  writer.byte(TYPES.indexOf(message.type) + (isLater(message) ? LATER : 0));
  if ('id' in message) writer.varint(message.id);
  if ('list' in message) writeFence(writer, message);
  writeFields(message);
  return writer.finish();
}

function isLater(message: SpacesMessage): boolean {
  if (message.type === 'summary') return message.change !== undefined || hasSites(message.participants);
  const fences = message.type === 'lists' ? message.lists : 'list' in message ? [message] : [];
  return fences.some(({ list }) => list.some(({ copies }) => copies !== undefined));
}

/** Whether zones and weights decide the owners: some member has one, and all of them know how. */
export const hasSites = (participants: readonly Participant[]): boolean =>
  participants.every(({ site }) => site !== undefined) &&
  participants.some(({ site }) => site?.zone !== '' || site.weight !== 1);

function writeFields(message: SpacesMessage): void {
  switch (message.type) {
    case 'data':
      return writer.bytes(message.bytes);
    case 'credit':
      return writer.varint(message.count);
    case 'open':
      writeText(writer, message.name);
      return writer.byte(CHANNEL_KINDS.indexOf(message.kind));
    case 'tunnel':
      return writer.blob(message.header);
    case 'close':
      writeText(writer, message.code);
      return writeText(writer, message.reason.slice(0, 500));
    case 'summary':
      writeFirstSettings(writer, message);
      for (const hash of message.lists) writeHash(writer, hash);
      writeHash(writer, message.sums);
      return writeLaterSettings(writer, message);
    case 'lists':
      writer.byte(Number(message.isAsked));
      return writeAll(writer, message.lists, (fence) => writeFence(writer, fence));
    case 'sums':
      return writeAll(writer, message.sums, ([slot, sum]) => {
        writer.varint(slot);
        writeHash(writer, sum);
      });
    case 'propose':
      return;
    case 'ask-rows':
      return writeText(writer, message.after);
    case 'offer':
      return writeRows(message.rows);
    case 'ask-names':
      writeText(writer, message.prefix);
      return writeText(writer, message.after);
    case 'answer':
      writer.byte(Number(message.isAccepted));
      writer.byte(Number(message.isVerified));
      writeRows(message.rows);
      return message.slots && writeAll(writer, message.slots, (slot) => writer.varint(slot));
    default:
      return unreachable(message);
  }
}

/** Returns null for an unknown type. Later versions may append fields, which are ignored. Throws `Malformed`. */
export function decodeSpacesMessage(bytes: Uint8Array): SpacesMessage | null {
  const reader = new Reader(bytes, 1);
  const type = TYPES[reader.byte() % LATER];
  switch (type) {
    case undefined:
      return null;
    case 'data':
      return { type, id: reader.varint(), bytes: reader.bytes(reader.left) };
    case 'credit':
      return { type, count: reader.varint() };
    case 'open':
      return {
        type,
        id: reader.varint(),
        ...readFence(reader),
        name: readText(reader),
        kind: readOneOf(reader, CHANNEL_KINDS),
      };
    case 'tunnel':
      return { type, id: reader.varint(), header: reader.blob() };
    case 'close':
      return { type, id: reader.varint(), code: readText(reader), reason: readText(reader) };
    case 'summary': {
      const first = readFirstSettings(reader);
      const lists = Array.from({ length: LIST_GROUPS }, () => readHash(reader));
      return { type, lists, sums: readHash(reader), ...readLaterSettings(reader, first) };
    }
    case 'lists':
      return { type, isAsked: reader.byte() === 1, lists: readAll(reader, SLOTS, () => readFence(reader)) };
    case 'sums':
      return { type, sums: readAll(reader, SLOTS, () => [readSlot(reader), readHash(reader)] as const) };
    case 'propose':
      return { type, id: reader.varint() };
    case 'ask-rows':
      return { type, id: reader.varint(), ...readFence(reader), after: readText(reader) };
    case 'offer':
      return { type, id: reader.varint(), ...readFence(reader), rows: readRows(reader) };
    case 'ask-names':
      return { type, id: reader.varint(), prefix: readText(reader), after: readText(reader) };
    case 'answer':
      return {
        type,
        id: reader.varint(),
        isAccepted: reader.byte() === 1,
        isVerified: reader.byte() === 1,
        rows: readRows(reader),
        ...(!reader.done && { slots: readAll(reader, SLOTS, () => readSlot(reader)) }),
      };
    default:
      return unreachable(type);
  }
}

// ---------------------------------------------------------------- parts that are also stored

export interface Settings {
  /** The number with which spaces were enabled. */
  readonly copies: CopyCount;
  readonly change?: CopiesChange | undefined;
  readonly participants: readonly Participant[];
}

export function writeSettings(to: Writer, settings: Settings): void {
  writeFirstSettings(to, settings);
  writeLaterSettings(to, settings);
}

export const readSettings = (reader: Reader): Settings => readLaterSettings(reader, readFirstSettings(reader));

function writeFirstSettings(to: Writer, { copies, participants }: Settings): void {
  writeCopies(to, copies);
  writeAll(to, participants, ({ node, version, isDraining }) => {
    to.bytes(unhex(node));
    to.varint(version);
    to.byte(Number(isDraining));
  });
}

function readFirstSettings(reader: Reader): Settings {
  const copies = readCopies(reader);
  const participants = readAll(reader, ENTRIES_MAX, () => ({
    node: readNode(reader),
    version: reader.varint(),
    isDraining: reader.byte() === 1,
  }));
  return { copies, participants };
}

/** The fields that the settings stored by 0.1.0c lack. A version or a weight of 0 means that there is none. */
function writeLaterSettings(to: Writer, { change, participants }: Settings): void {
  if (change === undefined && participants.every(({ site }) => site === undefined)) return;
  to.varint(change?.version ?? 0);
  if (change !== undefined) writeCopies(to, change.copies);
  for (const { site } of participants) {
    to.varint(Math.round((site?.weight ?? 0) * WEIGHT_STEPS));
    if (site !== undefined) writeText(to, site.zone);
  }
}

function readLaterSettings(reader: Reader, first: Settings): Settings {
  if (reader.done) return first;
  const version = reader.varint();
  const change = version === 0 ? undefined : { version, copies: readCopies(reader) };
  const participants = first.participants.map((participant) => {
    const weight = reader.varint() / WEIGHT_STEPS;
    if (weight === 0) return participant;
    const zone = reader.blob();
    refuseUnless(weight <= WEIGHT_MAX && zone.length <= ZONE_BYTES_MAX, 'a zone or a weight');
    return { ...participant, site: { zone: decodeUtf8(zone), weight } };
  });
  return { copies: first.copies, ...(change && { change }), participants };
}

const writeCopies = (to: Writer, copies: CopyCount): void => to.varint(copies === 'all' ? 0 : copies);

function readCopies(reader: Reader): CopyCount {
  const copies = reader.varint();
  refuseUnless(copies <= COPIES_MAX, 'the number of copies');
  return copies === 0 ? 'all' : copies;
}

export function writeList(to: Writer, list: HolderList): void {
  writeAll(to, list, ({ node, version, state, noted, copies }) => {
    to.bytes(unhex(node));
    to.varint(version);
    to.byte(HOLDER_STATES.indexOf(state) + (copies === undefined ? 0 : LATER));
    writeAll(to, noted, (removed) => to.bytes(unhex(removed)));
    if (copies !== undefined) writeAll(to, copies, (count) => writeCopies(to, count));
  });
}

export function readList(reader: Reader): HolderList {
  const list = readAll(reader, ENTRIES_MAX, () => readEntry(reader));
  refuseUnless(
    list.every(({ node }, i) => node > (list[i - 1]?.node ?? '')),
    'the order of a holder list',
  );
  return list;
}

function readEntry(reader: Reader): HolderEntry {
  const [node, version, code] = [readNode(reader), reader.varint(), reader.byte()];
  const state = HOLDER_STATES[code % LATER];
  refuseUnless(state !== undefined, 'a choice');
  const noted = readAll(reader, ENTRIES_MAX, () => readNode(reader));
  if (code < LATER) return { node, version, state, noted };
  const copies = readAll(reader, ENTRY_COPIES_MAX, () => readCopies(reader));
  refuseUnless(copies.length > 0, 'the copies of a holder');
  return { node, version, state, noted, copies };
}

export function writeHash(to: Writer, hash: bigint): void {
  const bytes = new Uint8Array(8);
  new DataView(bytes.buffer).setBigUint64(0, hash);
  to.bytes(bytes);
}

/** Reads the first 64 bits. */
export const hashOf = (bytes: Uint8Array): bigint => new DataView(bytes.buffer, bytes.byteOffset, 8).getBigUint64(0);

export const readHash = (reader: Reader): bigint => hashOf(reader.bytes(8));

// ---------------------------------------------------------------- fields

function writeFence(to: Writer, { slot, list }: Fence): void {
  to.varint(slot);
  writeList(to, list);
}

const readFence = (reader: Reader): Fence => ({ slot: readSlot(reader), list: readList(reader) });

function readSlot(reader: Reader): number {
  const slot = reader.varint();
  refuseUnless(slot < SLOTS, 'a slot');
  return slot;
}

function writeRows(rows: readonly RowDigest[]): void {
  writeAll(writer, rows, ({ name, digest, isDeleted }) => {
    writeText(writer, name);
    writeHash(writer, digest);
    writer.byte(Number(isDeleted));
  });
}

const readRows = (reader: Reader): RowDigest[] =>
  readAll(reader, ROWS_MAX, () => ({
    name: readText(reader),
    digest: readHash(reader),
    isDeleted: reader.byte() === 1,
  }));

const writeText = (to: Writer, text: string): void => to.blob(encodeUtf8(text));
const readText = (reader: Reader): string => decodeUtf8(reader.blob());
const readNode = (reader: Reader): string => hex(reader.bytes(NODE_ID_BYTES));

function writeAll<Item>(to: Writer, items: readonly Item[], write: (item: Item) => void): void {
  to.varint(items.length);
  for (const item of items) write(item);
}

function readAll<Item>(reader: Reader, countMax: number, read: () => Item): Item[] {
  const length = reader.varint();
  refuseUnless(length <= countMax, 'a count');
  const items: Item[] = [];
  while (items.length < length) items.push(read());
  return items;
}

function readOneOf<Choice>(reader: Reader, choices: readonly Choice[]): Choice {
  const choice = choices[reader.byte()];
  refuseUnless(choice !== undefined, 'a choice');
  return choice;
}
