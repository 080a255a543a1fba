/**
 * What is kept of every released version, in test/fixtures/vX.Y.Z: bytes as that version wrote them, and beside them, as
 * JSON, what they mean. make-fixtures.ts writes such a folder, once; test/full/project/fixtures.test.ts reads all of them for ever.
 *
 *     messages.json        every message of the protocol: { name, number, bytes, message }
 *     conversations.json   all that one side of a link said, from its hello on, and what the other then has
 *     feature-messages.json  the messages of files, agreement and spaces (make-feature-messages.ts)
 *     stores.json          whole stores as pairs of keys and values, and what is in them
 *     store/data.mdb       the first of them as a file of LMDB
 *     backups.json         backups of the first, a full one and an incremental one; from 0.2.0 on
 *     spaces.json          a member with spaces, and its backups; from 0.2.0 on
 *     features.json        a member and a leaf with deadlines, stocks, a trash and more, and their export; from 0.4.0 on
 *     device/, device.json a real leaf's data directory with starter rows and a pause, and what it holds; from 0.6.0 on
 *     files.json           what users keep: keys, tokens, sessions, positions of feeds, changes of `hearsay/crdts`
 *     schedule.json        a schedule of the simulator
 *
 * The three files of messages are kept only for the releases that run beside this one.
 * The meaning is compared by subset: a later version may say more of a record than the folder does, and nothing else.
 * What is here are the shapes, and how the meaning of bytes is written down.
 */
import { nodeRecordsOf } from '../replicas/node-records.ts';
import { type Role, hex, unhex } from '../../../src/core/protocol/terms.ts';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { fromByteString, Reader, toByteString } from '../../../crdts/encoding/bytes.ts';
import { Clock } from '../../../crdts/causality/clock.ts';
import { type Actor, formatActor, formatDot } from '../../../crdts/causality/dot.ts';
import { PATHS_END } from '../../../crdts/engine/engine.ts';
import { Handles } from '../../../crdts/handles/handles.ts';
import { PATH_BYTES_MAX, parsePath, type Path, SYSTEM } from '../../../crdts/encoding/path.ts';
import { type Entry, liveEntries, readRecords } from '../../../crdts/records/record.ts';
import type { OrderedStore } from '../../../crdts/ordered/store.ts';
import { readMark } from '../../../crdts/types/counter.ts';
import { decodeValue } from '../../../crdts/types/register.ts';
import type { Value } from '../../../crdts/encoding/value.ts';
import type { Message } from '../../../src/core/protocol/messages.ts';
import type { Grant } from '../../../src/core/cluster/grants.ts';
import type { ExportedItem } from '../../../src/core/replica/data/exported-item.ts';
import type { Replica } from '../../../src/core/replica/replica.ts';

export interface MessageFixture {
  readonly name: string;
  /** Its number on the link. */
  readonly number: number;
  /** Hexadecimal, as everywhere in these files. */
  readonly bytes: string;
  readonly message: unknown;
}

/** The options that a replica must be opened with, besides its store. */
export interface Opened {
  readonly name: string;
  readonly role: Role;
  readonly cluster: string;
  readonly interests?: readonly string[];
  /** For a leaf: its grant, which its member must know too. */
  readonly grant?: Grant;
}

export interface ConversationFixture {
  readonly name: string;
  /** The sender and the receiver. Both existed before they met. */
  readonly speaker: Opened & { readonly node: string };
  readonly listener: Opened;
  /** The start time. Each message has an offset in ms. */
  readonly atMs: number;
  readonly frames: readonly (readonly [afterMs: number, bytes: string])[];
  /** The sender's values that the receiver has afterwards. */
  readonly values: readonly unknown[];
}

export interface StoreFixture {
  readonly name: string;
  readonly opened: Opened;
  /** The time of writing. Expiry is evaluated at that time. */
  readonly atMs: number;
  readonly entries: readonly (readonly [key: string, value: string])[];
  /** A large store leaves out its long lists. Its fingerprint covers them. */
  readonly holds: Omit<Holdings, LongList> & Partial<Pick<Holdings, LongList>>;
}

type LongList = 'records' | 'members' | 'runs';

/** The contents of a store, as JSON. */
export type Holdings = ReturnType<typeof holdingsOf>;

export interface FilesFixture {
  readonly cluster: string;
  /** The text of a key file, and the public tag that is derived from it. */
  readonly key: { readonly text: string; readonly discoveryTag: string };
  readonly tokens: readonly { readonly text: string; readonly claims: unknown }[];
  readonly sessions: readonly { readonly token: string; readonly clock: unknown }[];
  /** `since` of change feeds. */
  readonly positions: readonly { readonly text: string; readonly clock: unknown }[];
  /** Cursors of watches on a leaf that has evicted keys. From 0.4.0 on. */
  readonly cursors?: readonly { readonly text: string; readonly clock: unknown; readonly evictionNumber: number }[];
  /** Changes of `hearsay/crdts`, in the order of their creation. */
  readonly changes: { readonly bytes: readonly string[]; readonly values: readonly unknown[] };
  /** A listener's challenge, and the unencrypted part of the dialer's answer. */
  readonly seal: { readonly node: string; readonly challenge: string; readonly member: string; readonly leaf: string };
  /** An announcement on the LAN: the decoded DNS packet, its source address, and its meaning. */
  readonly announcement: { readonly packet: unknown; readonly from: string; readonly sighting: unknown };
}

export interface BackupFixture {
  readonly name: string;
  /** To be restored together, in this order. */
  readonly files: readonly string[];
  /** The restored values, after those with a short time to live have expired. */
  readonly values: readonly unknown[];
}

export interface SpacesFixture extends Pick<StoreFixture, 'entries'>, Pick<BackupFixture, 'files'> {
  /** By name. Null for a deleted space. */
  readonly values: Readonly<Record<string, readonly unknown[] | null>>;
}

/** See features-fixture.ts. */
export interface FeaturesFixture extends Pick<StoreFixture, 'atMs'> {
  readonly member: StoreFixture['entries'];
  readonly leaf: StoreFixture['entries'];
  /** What the features read in them at `atMs`. */
  readonly reads: object;
  /** The lines of the member's export. */
  readonly exported: readonly ExportedItem[];
}

/** One folder of a released version. */
export interface Release {
  readonly version: string;
  readonly messages: readonly MessageFixture[];
  readonly conversations: readonly ConversationFixture[];
  readonly stores: readonly StoreFixture[];
  readonly files: FilesFixture;
  readonly backups: readonly BackupFixture[];
  readonly spaces: readonly SpacesFixture[];
  readonly features: readonly FeaturesFixture[];
  /** The JSON of a schedule. */
  readonly schedule: string;
  /** The directory with a `data.mdb` of the first of the stores. */
  readonly storeDir: string;
}

export const FIXTURES = fileURLToPath(new URL('../../fixtures', import.meta.url));

/** All releases, oldest first. */
export function releases(): Release[] {
  const folders = readdirSync(FIXTURES).filter(
    (name) => name.startsWith('v') && existsSync(`${FIXTURES}/${name}/stores.json`),
  );
  return folders
    .map((name) => name.slice(1))
    .toSorted((a, b) => a.localeCompare(b, 'en', { numeric: true }))
    .map(releaseOf);
}

function releaseOf(version: string): Release {
  const text = (file: string): string => readFileSync(`${FIXTURES}/v${version}/${file}`, 'utf8');
  const listIn = <Item>(file: string): Item[] =>
    existsSync(`${FIXTURES}/v${version}/${file}`) ? (JSON.parse(text(file)) as Item[]) : [];
  return {
    version,
    messages: listIn<MessageFixture>('messages.json'),
    conversations: listIn<ConversationFixture>('conversations.json'),
    stores: JSON.parse(text('stores.json')) as StoreFixture[],
    files: JSON.parse(text('files.json')) as FilesFixture,
    backups: JSON.parse(version === '0.1.0' ? '[]' : text('backups.json')) as BackupFixture[],
    spaces: JSON.parse(version === '0.1.0' ? '[]' : text('spaces.json')) as SpacesFixture[],
    features: JSON.parse(/^0\.[123]\./.test(version) ? '[]' : text('features.json')) as FeaturesFixture[],
    schedule: text('schedule.json'),
    storeDir: `${FIXTURES}/v${version}/store`,
  };
}

// ---------------------------------------------------------------- the meaning of bytes, as JSON

/** Values that JSON cannot represent become objects with one key. */
export function toJson(value: Value | undefined): unknown {
  if (value === undefined) return { absent: true };
  if (typeof value === 'bigint') return { bigint: `${value}` };
  if (typeof value === 'number' && !Number.isFinite(value)) return { number: `${value}` };
  if (value instanceof Uint8Array) return { bytes: hex(value) };
  if (value instanceof Date) return { date: value.toISOString() };
  if (Array.isArray(value)) return value.map(toJson);
  if (typeof value !== 'object' || value === null) return value;
  return { fields: Object.entries(value).map(([name, field]) => [name, toJson(field)]) };
}

/** `{ actor: '1–7 9' }`. */
export function clockJson(clock: Clock): Record<string, string> {
  const runs: [string, string][] = [];
  clock.forEach((actor, from, to) => runs.push([formatActor(actor), from === to ? `${from}` : `${from}–${to}`]));
  const json: Record<string, string> = {};
  for (const [actor, run] of runs.toSorted(([a], [b]) => (a < b ? -1 : a === b ? 0 : 1)))
    json[actor] = json[actor] === undefined ? run : `${json[actor]} ${run}`;
  return json;
}

const clockOf = (bytes: Uint8Array): Record<string, string> =>
  clockJson(bytes.length === 0 ? new Clock() : Clock.read(new Reader(bytes)));

/** The path as a byte string, and its parsed form if it is a user's path. */
function placeJson(path: Path): unknown {
  if (path.startsWith(SYSTEM) || path === '') return { path };
  try {
    const { key, fields, type, element } = parsePath(path);
    return { path, key, fields, type, ...(element !== undefined && { element: toJson(element) }) };
  } catch {
    // One end of a range of paths.
    return { path };
  }
}

function entryJson({ actor, n, time, kind, expires, body }: Entry, path: Path): unknown {
  const isMark = kind === 'ghost' && body.length > 0;
  const isRegisters = kind === 'live' && (path.startsWith(SYSTEM) || parsePath(path).type === 'register');
  return {
    dot: formatDot(actor, n),
    kind,
    ...(kind !== 'omitted' && { time, expires, body: hex(body) }),
    ...(isMark && { mark: readMark(body).map((chain) => ({ ...chain, actor: formatActor(chain.actor) })) }),
    ...(isRegisters && { value: toJson(decodeValue(body)) }),
  };
}

const recordsOf = (bytes: Uint8Array): unknown =>
  readRecords(new Reader(bytes), PATH_BYTES_MAX).map(({ path, entries, causalContext: residue }) => ({
    ...(placeJson(path) as object),
    entries: entries.map((entry) => entryJson(entry, path)),
    residue: residue === null ? null : clockJson(residue),
  }));

/** Decodes a `heard` message: reset tombstones, and the actors that were heard for each. */
function heardOf(bytes: Uint8Array): unknown {
  const reader = new Reader(bytes);
  const heard: unknown[] = [];
  while (!reader.done) {
    const dot = formatDot(reader.byteString(8) as Actor, reader.varint());
    const actors = Array.from({ length: reader.varint() }, () => formatActor(reader.byteString(8) as Actor));
    heard.push({ dot, actors });
  }
  return heard;
}

function prefixesOf(bytes: Uint8Array): unknown {
  const reader = new Reader(bytes);
  const prefixes: string[] = [];
  while (!reader.done) prefixes.push(reader.byteStringBlob());
  return prefixes;
}

const pathOf = (bytes: Uint8Array): unknown => placeJson(toByteString(bytes));

/** Message items that crdts/ encodes. In `ask` they are hashes. */
const INSIDE: Readonly<Record<string, (bytes: Uint8Array) => unknown>> = {
  told: clockOf,
  dots: clockOf,
  scope: clockOf,
  held: clockOf,
  seen: clockOf,
  clock: clockOf,
  floors: clockOf,
  records: recordsOf,
  heard: heardOf,
  interests: prefixesOf,
  start: pathOf,
  end: pathOf,
};

/** A message with its bytes in hexadecimal, and their decoded contents. */
export function messageJson(message: Message): unknown {
  const items = Object.entries(message as unknown as Record<string, unknown>).map(([name, item]) => {
    if (!(item instanceof Uint8Array)) return [name, item];
    const read = message.type === 'ask' ? undefined : INSIDE[name];
    return [name, read === undefined ? hex(item) : { bytes: hex(item), says: read(item) }];
  });
  return Object.fromEntries(items);
}

// ---------------------------------------------------------------- what is in a store

/** All keys and values, in hexadecimal. */
export const dump = (store: OrderedStore): [string, string][] =>
  Array.from(store.range('', '\u0100'), ([key, value]) => [hex(fromByteString(key)), hex(value)]);

export function load(store: OrderedStore, entries: StoreFixture['entries']): void {
  for (const [key, value] of entries) store.put(toByteString(unhex(key)), unhex(value));
}

/** What an app reads there, as of `nowMs`. */
export function valuesOf(replica: Replica, nowMs: number): unknown[] {
  const { engine } = replica;
  const handles = new Handles<void>({
    entries: (path) => engine.read(path).entries,
    *scan(start, end, reverse) {
      for (const [path, { entries }] of engine.records(start, end, reverse)) yield [path, entries] as const;
    },
    write: () => {},
    nowMs: () => nowMs,
  });
  return Array.from(handles.scan(), ({ key, type, value }) => ({
    key,
    type,
    value: toJson(value()),
    ...(type === 'register' && { conflicts: handles.register(key).conflicts().map(toJson) }),
  }));
}

/** The complete contents, including dots, as of `nowMs`. */
export function holdingsOf(replica: Replica, nowMs: number) {
  const { engine, identity } = replica;
  const now = { monoMs: 0, wallMs: nowMs };
  const { journal } = replica.subject(now);
  const rows = [...engine.records('', PATHS_END)];
  return {
    node: replica.node,
    cluster: replica.cluster,
    interests: identity.interests,
    clock: clockJson(engine.clock),
    floors: clockJson(engine.watermarks),
    residue: clockJson(engine.causalContext),
    fingerprint: replica.status(now).fingerprint,
    values: valuesOf(replica, nowMs),
    journal: rows.flatMap(([path]) =>
      journal!.of(path, Number.POSITIVE_INFINITY).map(({ entry, replacedBy, atMs }) => ({
        ...(placeJson(path) as object),
        replaced: entryJson(entry, path),
        replacedBy: replacedBy === null ? null : formatDot(replacedBy.actor, replacedBy.n),
        atMs,
      })),
    ),
    records: rows.map(([path, row]) => {
      const residue = engine.causalContextOf(row, path);
      return {
        ...(placeJson(path) as object),
        entries: row.entries.map((entry) => entryJson(entry, path)),
        residue: residue === null ? null : clockJson(residue),
        isThere: liveEntries(row.entries, nowMs).length > 0,
      };
    }),
    ghosts: engine.tombstones(Number.POSITIVE_INFINITY).map(({ actor, n }) => formatDot(actor, n)),
    expired: engine.expired(nowMs, Number.POSITIVE_INFINITY),
    members: replica.members().toSorted((a, b) => (a.node < b.node ? -1 : 1)),
    runs: nodeRecordsOf(replica).map(({ entry, runs }) => ({
      node: entry.node,
      runs: runs.map((run) => ({ ...run, actor: formatActor(run.actor) })),
    })),
    tokens: replica.admin.tokens(),
  };
}
