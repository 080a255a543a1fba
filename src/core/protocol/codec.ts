/**
 * Encodes and decodes messages. Each is a flat msgpack tuple: the type code, the sequence number on the link, then the
 * items.
 *
 * The flat format makes decoding safe. Before msgpackr sees any input, `checkFlat` verifies that the tuple holds only
 * scalars, text and byte strings that end inside the frame. So there is no nesting, no extension type, and no
 * allocation from an unchecked length.
 *
 * Two changes are compatible: a new message type (older builds ignore and count it), and a new item at the end of a
 * tuple (older builds ignore it). Any other change needs a new protocol version.
 */
import { Packr, Unpackr } from 'msgpackr/index-no-eval';
import { malformed } from '../../../crdts/encoding/bytes.ts';
import { PATH_BYTES_MAX } from '../../../crdts/encoding/path.ts';
import { decompress, decompressUpload } from './compression.ts';
import { unreachable } from './unreachable.ts';
import {
  type Ask,
  type Entries,
  type Hello,
  LINKED_MAX,
  GENERATION_MAX,
  MESSAGE_BYTES_MAX,
  type Message,
  NAME_CHARS_MAX,
  NODE_ID_BYTES,
  PRESENCE_BYTES_MAX,
  RELEASE_CHARS_MAX,
  SUSPECTS_MAX,
  TRACE_CONTEXT_BYTES_MAX,
  TRACE_DOTS_BYTES_MAX,
} from './messages.ts';
import type { Role } from './terms.ts';

const packr = new Packr({ useRecords: false, variableMapSize: true });
const unpackr = new Unpackr({ useRecords: false, copyBuffers: true, int64AsType: 'number' });

const NO_BYTES = new Uint8Array(0);
const LEAF = 1;
const LONE = 2;
const HAS_KEYS = 8;
const HAS_SPACES = 512;
const READS_UPLOADS = 4096;
const RESTS_WITH_MEMBERS = 2 ** 15;
/** Only a leaf sets the first, and only a member the second. */
const KEEPS_LOST = 2 ** 17;
const READS_MARKS = 2 ** 17;
const HAS_RESTORED_SPACES = 2 ** 19;
const OFFERS = 2 ** 21;
const RETURNS = 2 ** 23;
const JUDGES = 8192;
/** Bits 25 to 30 of the flags hold the generation. */
const GENERATION_SHIFT = 25;

const bits = (...positions: number[]): number => positions.reduce((sum, position) => sum + 2 ** position, 0);

/**
 * The flags that each role always sets. A node of 0.6.0 reads them as capabilities, and takes a peer without them for an
 * older one. Members have set all of theirs since 0.6.0, and leaves since 0.3.0.
 */
const FIXED_FLAGS: Readonly<Record<Role, number>> = {
  member: bits(2, 4, 5, 6, 7, 8, 11, 14, 18, 20, 22, 24),
  leaf: bits(2, 4, 5, 6, 10, 11, 22),
};

const CODES = {
  hello: 1,
  ask: 2,
  entries: 3,
  told: 4,
  records: 5,
  begin: 6,
  alive: 7,
  complete: 8,
  ack: 9,
  named: 10,
  check: 11,
  heard: 12,
  'ask-stable': 13,
  stable: 14,
  buckets: 15,
  copies: 16,
  beat: 17,
  part: 18,
  'part-ack': 19,
  bye: 20,
  fetch: 21,
  fetched: 22,
  'alive-range': 23,
  trace: 24,
  presence: 25,
  seat: 26,
  'seat-left': 27,
  arrived: 28,
  linked: 29,
  refusal: 30,
  upload: 31,
  holds: 32,
  postponed: 33,
  unsettled: 34,
  declined: 35,
  keeping: 36,
  held: 37,
  'given-up': 38,
  'rights-notes': 39,
  want: 40,
  gave: 41,
  reclaim: 42,
  consent: 43,
  stopping: 44,
  staying: 45,
  recovery: 46,
  returned: 47,
  horizon: 50,
  offer: 51,
} as const satisfies Record<Message['type'], number>;

/** The first item of most messages, and one item of a hello. It is always 0, and readers skip it. */
const RESERVED = 0;
const WITHOUT_RESERVED: ReadonlySet<Message['type']> = new Set([
  'hello',
  'offer',
  'arrived',
  'presence',
  'linked',
  'beat',
  'part',
  'part-ack',
  'bye',
]);

export const MESSAGE_TYPES = Object.keys(CODES) as readonly Message['type'][];

const TYPES = new Map<number, Message['type']>(MESSAGE_TYPES.map((type) => [CODES[type], type]));

/** `number` is the sequence number on the link, or 0 for a message that may overtake others. */
export function encodeMessage(message: Message, number = 0): Uint8Array {
  const items = [CODES[message.type], number, ...itemsOf(message)];
  // Optional items are at the end.
  while (items.at(-1) === undefined) items.pop();
  return packr.pack(items);
}

const itemsOf = (m: Message): unknown[] => (WITHOUT_RESERVED.has(m.type) ? fieldsOf(m) : [RESERVED, ...fieldsOf(m)]);

function fieldsOf(m: Message): unknown[] {
  switch (m.type) {
    case 'hello':
      return [
        m.versionMin,
        m.versionMax,
        m.cluster,
        m.node,
        m.name,
        // The flags share one item, because a tuple has at most 15.
        (m.role === 'leaf' ? LEAF : 0) +
          (m.isLone ? LONE : 0) +
          ((m.generation ?? 0) << GENERATION_SHIFT) +
          (m.restsWithMembers ? RESTS_WITH_MEMBERS : 0) +
          (m.hasSpaces ? HAS_SPACES : 0) +
          (m.hasRestoredSpaces ? HAS_RESTORED_SPACES : 0) +
          (m.readsUploads ? READS_UPLOADS : 0) +
          (m.returns ? RETURNS : 0) +
          (m.offers ? OFFERS : 0) +
          (m.keepsLost ? KEEPS_LOST : 0) +
          (m.judges ? JUDGES : 0) +
          (m.readsMarks ? READS_MARKS : 0) +
          (m.hasKeys ? HAS_KEYS : 0) +
          (m.isOutdated ? 0 : FIXED_FLAGS[m.role]),
        m.actor,
        m.nonce,
        m.interests,
        m.wallMs,
        RESERVED,
        m.clockHash,
        m.floorsHash,
      ];
    case 'ask':
      return [m.clock, m.floors, m.release === undefined ? m.retries : (m.retries ?? 0), m.release];
    case 'entries':
      return [m.clockBuckets, m.clock, m.floorsBuckets, m.floors, m.sketches];
    case 'offer':
      return [...itemsOf({ ...m.entries, sketches: m.entries.sketches ?? 0 }), ...itemsOf(m.ask)];
    case 'told':
      return [m.told];
    case 'records':
      return [m.told, m.compressed ? NO_BYTES : m.records, m.compressed];
    case 'upload':
      if (m.compressed === undefined) return [m.told, m.acked, m.unsent, m.heads, m.records, m.awaitsAuthors];
      return [m.told, m.acked, m.unsent, m.heads, NO_BYTES, m.awaitsAuthors === true, m.compressed];
    case 'begin':
      if (m.returned === undefined) return [m.told, m.slow, m.acked, m.actors, m.awaitsAuthors];
      return [
        m.told,
        m.slow,
        m.acked,
        m.actors,
        m.awaitsAuthors === true,
        m.returned.pending,
        m.returned.seen,
        m.returned.forgotten,
      ];
    case 'rights-notes':
      return [m.notes];
    case 'recovery':
    case 'given-up':
      return [m.window];
    case 'returned':
      return [m.window, m.recordCount, m.isDone];
    case 'alive':
      return [m.scope, m.held, m.gone, m.clockHash];
    case 'complete':
      return [m.floors, m.bases];
    case 'ack':
      return [m.upTo, m.told, m.refused];
    case 'arrived':
      return [m.upTo];
    case 'named':
    case 'ask-stable':
    case 'stable':
    case 'refusal':
    case 'unsettled':
    case 'declined':
      return [m.dots];
    case 'held':
      return [m.dots, m.replaced];
    case 'keeping':
      return [m.dots, m.isHidden, m.alsoHeld];
    case 'postponed':
      return [m.dots, m.members];
    case 'check':
      // A fingerprint with a version is a further item, which 0.6.0 ignores.
      return m.fingerprint.length > 16 ? [m.clockHash, NO_BYTES, m.fingerprint] : [m.clockHash, m.fingerprint];
    case 'heard':
      return [m.told, m.heard];
    case 'horizon':
      return [m.told, m.rows];
    case 'buckets':
      return [m.sums, m.isAnswer];
    case 'copies':
      return [m.records];
    case 'fetch':
      return [m.told, m.request, m.start, m.end, m.copies];
    case 'fetched':
      return [m.told, m.request, m.members];
    case 'holds':
      return [m.dots, m.node, m.route, m.members];
    case 'alive-range':
      return [m.start, m.end, m.scope, m.held, m.seen];
    case 'trace':
      return [m.dots, m.context];
    case 'presence':
      return [m.path, m.author, m.number, m.body];
    case 'seat':
      return [m.node, m.actor];
    case 'seat-left':
      return [m.node, m.actor, m.isFree];
    case 'linked':
      return [m.members];
    case 'want':
      return [m.request, m.path, m.total, m.sinceMs, m.origin, m.hops, m.isReserving];
    case 'gave':
      return [m.request, m.written, m.taken];
    case 'reclaim':
      return [m.request, m.holder];
    case 'consent':
      return [m.request, m.isReachable, m.isClaiming];
    case 'stopping':
    case 'staying':
      return [];
    case 'beat':
      if (m.restMs !== undefined) return [m.wallMs, m.sent, m.suspects, m.restMs];
      return m.suspects.length === 0 ? [m.wallMs, m.sent] : [m.wallMs, m.sent, m.suspects];
    case 'part':
      return [m.bytes, m.isLast];
    case 'part-ack':
      return [m.byteCount];
    case 'bye':
      return [m.code, m.reason];
    default:
      return unreachable(m);
  }
}

export interface Frame {
  readonly number: number;
  /** Null if this build does not know the message type. */
  readonly message: Message | null;
  /** The message's records were compressed. */
  readonly isCompressed?: true;
}

/** Throws `Malformed` if the bytes are not a valid message. */
export function decodeFrame(bytes: Uint8Array): Frame {
  if (bytes.length > MESSAGE_BYTES_MAX) throw malformed('message too long');
  const count = checkFlat(bytes);
  const items = unpackr.unpack(bytes) as unknown[];
  if (!Array.isArray(items) || items.length !== count) throw malformed('message is not a tuple');
  const type = TYPES.get(items[0] as number);
  const rest = new Items(items);
  const number = rest.count();
  const message = type === undefined ? null : read(type, rest);
  if (message?.type !== 'records' || rest.isOver) return { number, message };
  return { number, message: { ...message, records: decompress(rest.bytes()) }, isCompressed: true };
}

export const decodeMessage = (bytes: Uint8Array): Message | null => decodeFrame(bytes).message;

/** Reads the items after the type code one by one, and checks the type of each. */
class Items {
  readonly #items: readonly unknown[];
  #at = 1;

  constructor(items: readonly unknown[]) {
    this.#items = items;
  }

  get isOver(): boolean {
    return this.#at >= this.#items.length;
  }

  count(): number {
    const item = this.#items[this.#at++];
    if (!Number.isSafeInteger(item) || (item as number) < 0) throw malformed('message field is not a count');
    return item as number;
  }

  skipReserved(): this {
    this.count();
    return this;
  }

  bytes(length?: number): Uint8Array {
    const item = this.#items[this.#at++];
    if (!(item instanceof Uint8Array) || (length !== undefined && item.length !== length)) {
      throw malformed('message field has the wrong type or length');
    }
    return item;
  }

  bytesUpTo(lengthMax: number): Uint8Array {
    const bytes = this.bytes();
    if (bytes.length > lengthMax) throw malformed('message field too long');
    return bytes;
  }

  bytesOrNull(): Uint8Array | null {
    if (this.#items[this.#at] !== null) return this.bytes();
    this.#at++;
    return null;
  }

  /** Reads `length` bytes, or an empty byte string that means "none". */
  bytesOrEmpty(length: number): Uint8Array {
    const bytes = this.bytes();
    if (bytes.length !== 0 && bytes.length !== length) throw malformed('message field has the wrong length');
    return bytes;
  }

  /** Reads concatenated node ids. Returns none if the tuple has ended. */
  ids(countMax: number): Uint8Array {
    const bytes = this.isOver ? NO_BYTES : this.bytes();
    if (bytes.length % NODE_ID_BYTES !== 0 || bytes.length > countMax * NODE_ID_BYTES)
      throw malformed('message field has the wrong length');
    return bytes;
  }

  text(charsMax: number): string {
    const item = this.#items[this.#at++];
    if (typeof item !== 'string' || item.length > charsMax)
      throw malformed('message field has the wrong type or length');
    return item;
  }

  flag(): boolean {
    const item = this.#items[this.#at++];
    if (typeof item !== 'boolean') throw malformed('message field is not a boolean');
    return item;
  }
}

function readHello(items: Items): Hello {
  const [versionMin, versionMax] = [items.count(), items.count()];
  const [cluster, node, name] = [items.bytesOrEmpty(16), items.bytes(16), items.text(NAME_CHARS_MAX)];
  const flags = items.count();
  const generation = (flags >> GENERATION_SHIFT) & GENERATION_MAX;
  const role = (flags & LEAF) === 0 ? 'member' : 'leaf';
  const isOutdated = versionMax < 2 && (flags & FIXED_FLAGS[role]) !== FIXED_FLAGS[role];
  return {
    type: 'hello',
    versionMin,
    versionMax,
    cluster,
    node,
    name,
    role,
    isLone: (flags & LONE) !== 0,
    actor: items.bytesOrEmpty(8),
    nonce: items.bytes(8),
    interests: items.bytesOrNull(),
    wallMs: items.count(),
    clockHash: items.skipReserved().bytes(8),
    floorsHash: items.bytes(8),
    ...(generation > 0 && { generation }),
    ...(isOutdated && { isOutdated }),
    ...((flags & RESTS_WITH_MEMBERS) !== 0 && { restsWithMembers: true }),
    ...((flags & HAS_SPACES) !== 0 && { hasSpaces: true }),
    ...((flags & HAS_RESTORED_SPACES) !== 0 && { hasRestoredSpaces: true }),
    ...((flags & READS_UPLOADS) !== 0 && { readsUploads: true }),
    ...((flags & RETURNS) !== 0 && { returns: true }),
    ...((flags & OFFERS) !== 0 && { offers: true }),
    ...((flags & (KEEPS_LOST | LEAF)) === KEEPS_LOST + LEAF && { keepsLost: true }),
    ...((flags & JUDGES) !== 0 && { judges: true }),
    ...((flags & (READS_MARKS | LEAF)) === READS_MARKS && { readsMarks: true }),
    ...((flags & HAS_KEYS) !== 0 && { hasKeys: true }),
  };
}

function read(type: Message['type'], items: Items): Message {
  if (!WITHOUT_RESERVED.has(type)) items.skipReserved();
  switch (type) {
    case 'hello':
      return readHello(items);
    case 'ask':
      return {
        type,
        clock: items.bytesOrNull(),
        floors: items.bytesOrNull(),
        ...(!items.isOver && { retries: items.count() }),
        ...(!items.isOver && { release: items.text(RELEASE_CHARS_MAX) }),
      };
    case 'entries':
      return {
        type,
        clockBuckets: items.bytesOrNull(),
        clock: items.bytes(),
        floorsBuckets: items.bytesOrNull(),
        floors: items.bytes(),
        ...(!items.isOver && { sketches: items.count() }),
      };
    case 'offer':
      return { type, entries: read('entries', items) as Entries, ask: read('ask', items) as Ask };
    case 'told':
      return { type, told: items.bytes() };
    case 'records':
      return { type, told: items.bytes(), records: items.bytes() };
    case 'upload':
      return {
        type,
        told: items.bytes(),
        acked: items.count(),
        unsent: items.bytes(),
        heads: items.bytes(),
        records: items.bytes(),
        ...(!items.isOver && items.flag() && { awaitsAuthors: true }),
        ...(!items.isOver && { records: decompressUpload(items.bytes()) }),
      };
    case 'begin':
      return {
        type,
        told: items.bytes(),
        slow: items.flag(),
        acked: items.count(),
        actors: items.bytesOrNull(),
        ...(!items.isOver && items.flag() && { awaitsAuthors: true }),
        ...(!items.isOver && { returned: { pending: items.bytes(), seen: items.bytes(), forgotten: items.bytes() } }),
      };
    case 'rights-notes':
      return { type, notes: items.bytes() };
    case 'recovery':
    case 'given-up':
      return { type, window: items.bytes(8) };
    case 'returned':
      return { type, window: items.bytes(8), recordCount: items.count(), isDone: items.flag() };
    case 'alive':
      return {
        type,
        scope: items.bytes(),
        held: items.bytes(),
        ...(!items.isOver && { gone: items.bytes() }),
        ...(!items.isOver && { clockHash: items.bytes(8) }),
      };
    case 'complete':
      return { type, floors: items.bytes(), ...(!items.isOver && { bases: items.bytes() }) };
    case 'ack':
      return { type, upTo: items.count(), told: items.bytes(), refused: items.flag() };
    case 'arrived':
      return { type, upTo: items.count() };
    case 'named':
    case 'ask-stable':
    case 'stable':
    case 'refusal':
    case 'unsettled':
    case 'declined':
      return { type, dots: items.bytes() };
    case 'held':
      return { type, dots: items.bytes(), replaced: items.bytes() };
    case 'keeping':
      return { type, dots: items.bytes(), isHidden: items.flag(), alsoHeld: items.bytes() };
    case 'postponed':
      return { type, dots: items.bytes(), members: items.ids(LINKED_MAX) };
    case 'check': {
      const [clockHash, plain] = [items.bytes(8), items.bytesOrEmpty(16)];
      // A later version of the fingerprint cannot be compared.
      const tagged = items.isOver ? NO_BYTES : items.bytes();
      return { type, clockHash, fingerprint: tagged.length === 17 && tagged[16] === 2 ? tagged : plain };
    }
    case 'heard':
      return { type, told: items.bytes(), heard: items.bytes() };
    case 'horizon':
      return { type, told: items.bytes(), rows: items.bytes() };
    case 'buckets':
      return { type, sums: items.bytes(256 * 16), isAnswer: items.flag() };
    case 'copies':
      return { type, records: items.bytes() };
    case 'fetch':
      return {
        type,
        told: items.bytes(),
        request: items.count(),
        start: items.bytes(),
        end: items.bytes(),
        ...(!items.isOver && { copies: items.count() }),
      };
    case 'fetched':
      return {
        type,
        told: items.bytes(),
        request: items.count(),
        ...(!items.isOver && { members: items.ids(LINKED_MAX) }),
      };
    case 'holds':
      return {
        type,
        dots: items.bytes(),
        node: items.bytesOrEmpty(16),
        ...(!items.isOver && { route: items.ids(LINKED_MAX), members: items.ids(LINKED_MAX) }),
      };
    case 'alive-range':
      return {
        type,
        start: items.bytes(),
        end: items.bytes(),
        scope: items.bytes(),
        held: items.bytes(),
        seen: items.bytes(),
      };
    case 'trace':
      return {
        type,
        dots: items.bytesUpTo(TRACE_DOTS_BYTES_MAX),
        context: items.bytesUpTo(TRACE_CONTEXT_BYTES_MAX),
      };
    case 'presence':
      return {
        type,
        path: items.bytesUpTo(PATH_BYTES_MAX),
        author: items.bytesUpTo(8),
        number: items.count(),
        body: items.bytesUpTo(PRESENCE_BYTES_MAX),
      };
    case 'seat':
      return { type, node: items.bytes(16), actor: items.bytesOrEmpty(8) };
    case 'seat-left':
      return {
        type,
        node: items.bytes(16),
        actor: items.bytes(8),
        isFree: items.flag(),
      };
    case 'linked':
      return { type, members: items.ids(LINKED_MAX) };
    case 'want':
      return {
        type,
        request: items.count(),
        path: items.bytesUpTo(PATH_BYTES_MAX),
        total: items.count(),
        sinceMs: items.count(),
        origin: items.bytes(NODE_ID_BYTES),
        hops: items.count(),
        isReserving: items.flag(),
      };
    case 'gave':
      return { type, request: items.count(), written: items.count(), taken: items.count() };
    case 'reclaim':
      return { type, request: items.count(), holder: items.text(2 * NODE_ID_BYTES) };
    case 'consent':
      return {
        type,
        request: items.count(),
        isReachable: items.flag(),
        isClaiming: items.flag(),
      };
    case 'stopping':
    case 'staying':
      return { type };
    case 'beat':
      return {
        type,
        wallMs: items.count(),
        sent: items.count(),
        suspects: items.ids(SUSPECTS_MAX),
        ...(!items.isOver && { restMs: items.count() }),
      };
    case 'part':
      return { type, bytes: items.bytes(), isLast: items.flag() };
    case 'part-ack':
      return { type, byteCount: items.count() };
    case 'bye':
      return { type, code: items.text(64), reason: items.text(1024) };
    default:
      return unreachable(type);
  }
}

/** Checks that `bytes` are exactly one msgpack tuple of scalars, text and byte strings. Returns the number of items. */
function checkFlat(bytes: Uint8Array): number {
  const head = bytes[0] ?? 0;
  if ((head & 0xf0) !== 0x90 || head === 0x90) throw malformed('message is not a short tuple');
  const count = head & 0x0f;
  let at = 1;
  for (let i = 0; i < count; i++) at += itemBytes(bytes, at);
  if (at !== bytes.length) throw malformed('message has the wrong length');
  return count;
}

/** Returns the length of the item at `at`, including its header. */
function itemBytes(bytes: Uint8Array, at: number): number {
  const tag = bytes[at];
  if (tag === undefined) throw malformed('message truncated');
  if (tag <= 0x7f || tag >= 0xe0) return 1; // small integers
  if (tag >= 0xa0 && tag <= 0xbf) return 1 + (tag & 0x1f); // short text
  switch (tag) {
    case 0xc0: // nil
    case 0xc2: // false
    case 0xc3: // true
      return 1;
    case 0xcc: // integers of 1, 2, 4, 8 bytes; floats of 4 and 8
    case 0xd0:
      return 2;
    case 0xcd:
    case 0xd1:
      return 3;
    case 0xca:
    case 0xce:
    case 0xd2:
      return 5;
    case 0xcb:
    case 0xcf:
    case 0xd3:
      return 9;
    case 0xc4: // bytes and text with lengths of 1, 2, 4 bytes
    case 0xd9:
      return sized(bytes, at, 1);
    case 0xc5:
    case 0xda:
      return sized(bytes, at, 2);
    case 0xc6:
    case 0xdb:
      return sized(bytes, at, 4);
    default:
      throw malformed('message field has an unsupported type');
  }
}

/** Like `itemBytes`, for an item whose length follows its tag. */
function sized(bytes: Uint8Array, at: number, lengthBytes: number): number {
  let length = 0;
  for (let i = 1; i <= lengthBytes; i++) length = length * 256 + (bytes[at + i] ?? 0);
  return 1 + lengthBytes + length;
}
