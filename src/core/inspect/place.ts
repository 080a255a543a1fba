/**
 * Describes a record's location for reports: its key, fields, type and set element, or the subject of a system record.
 * Also encodes page cursors as opaque text.
 */
import { hex, unhex } from '../protocol/terms.ts';
import { fromByteString, toByteString } from '../../../crdts/encoding/bytes.ts';
import { readStored } from '../../../crdts/errors/corruption.ts';
import { type Actor, type Dot, formatDot, parseActor } from '../../../crdts/causality/dot.ts';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { type Path, parsePath, SYSTEM } from '../../../crdts/encoding/path.ts';
import type { StoredRecord } from '../../../crdts/records/record.ts';
import { widthOf } from '../../../crdts/records/records.ts';
import { placeOfStock } from '../../../crdts/stocks/stock-path.ts';
import type { Value } from '../../../crdts/encoding/value.ts';
import { OPERATIONS } from '../cluster/grants.ts';
import { MEMBER_ATTEMPTS } from '../quorum/attempt-notes.ts';
import { NOTICES } from '../cluster/notices.ts';
import { CREATED_TOKENS, REVOKED } from '../cluster/tokens.ts';
import { NODES, REMOVALS } from '../cluster/node-record.ts';
import { APP_REPORTS, USED_INVITATIONS } from '../cluster/web-app.ts';
import { MARKERS } from '../sync/clocks/clock-bases.ts';
import { FILE_CONTENTS, FILE_HEADERS } from '../protocol/file-paths.ts';
import type { RecordPlace } from './reports.ts';

export { nameOfCorrupt, placeOfCorrupt, prefixOf } from './names.ts';

/** Throws `RecordDamaged`. */
export function placeOf(path: Path): RecordPlace {
  if (path.startsWith(SYSTEM)) return { key: null, type: 'system', about: aboutOf(path) };
  const { key, fields, type, element } = readStored(path, () => parsePath(path));
  return { key, ...(fields.length > 0 && { fields }), type, ...(element !== undefined && { element }) };
}

/** Describes the stock in the map at `map` as one value. */
export function stockPlaceOf(map: Path): RecordPlace {
  const { key, fields } = readStored(map, () => placeOfStock(map));
  return { key, ...(fields.length > 0 && { fields }), type: 'stock' };
}

const ABOUT: readonly (readonly [prefix: Path, what: string])[] = [
  [NODES, 'node'],
  [REMOVALS, 'removal of node'],
  [NOTICES, 'refused write of node'],
  [OPERATIONS, 'operation'],
  [MEMBER_ATTEMPTS, 'attempt of operation'],
  [REVOKED, 'revoked token'],
  [CREATED_TOKENS, 'token'],
  [APP_REPORTS, 'app of node'],
  [USED_INVITATIONS, 'used invitation'],
  [MARKERS, 'clock marker'],
  [FILE_CONTENTS, 'file contents'],
  [FILE_HEADERS, 'file contents'],
];

function aboutOf(path: Path): string {
  const [prefix, what] = ABOUT.find(([start]) => path.startsWith(start)) ?? [SYSTEM, 'record'];
  // Replace unprintable characters, because the path may come from a peer.
  return `${what} ${path.slice(prefix.length).replace(/[^\x21-\x7e]/g, '?')}`.trimEnd();
}

/** Encodes a path as text. The text must sort as the path does, which the public `DifferingRecord.path` promises. */
export const pathToken = (path: Path): string => hex(fromByteString(path));

/** Throws `InvalidCursor`. */
export function pathOfToken(token: string): Path {
  if (!/^([0-9a-f]{2})+$/.test(token)) throw invalidCursor();
  return toByteString(unhex(token));
}

export const dotToken = ({ actor, n }: Dot): string => formatDot(actor, n);

/** Throws `InvalidCursor`. */
export function dotOfToken(token: string): Dot {
  const [, actor = '', n = ''] = /^([0-9a-f]{16}):([0-9]{1,16})$/.exec(token) ?? [];
  if (actor === '') throw invalidCursor();
  return { actor: parseActor(actor), n: Number(n) };
}

/** Throws `InvalidCursor`. */
export function actorOfToken(token: string): Actor {
  if (!/^[0-9a-f]{16}$/.test(token)) throw invalidCursor();
  return parseActor(token);
}

export const invalidCursor = (): HearsayError =>
  new HearsayError('InvalidCursor', 'Invalid cursor. Pass the `next` value of a page from the same query.');

/**
 * Limits one response: the bytes of user values, each of which can be up to 1 MiB, and the dots that are read and
 * described, of which one record can have a million.
 */
export class ValueBudget {
  #left: number;
  #detailsLeft = DETAILS_BYTES;

  /** The value that exceeds `bytes` is the last one included. */
  constructor(bytes: number) {
    this.#left = bytes;
  }

  get isSpent(): boolean {
    return this.#left <= 0;
  }

  /** True if the page must end before the next record. */
  get isPageFull(): boolean {
    return this.isSpent || this.#detailsLeft <= 0;
  }

  /** Counts the work of reading a record. */
  read(row: StoredRecord): void {
    this.#detailsLeft -= READ_DOT_BYTES * widthOf(row);
  }

  /** Returns the first of one record's `items` that a response may describe: at least one, and `DOTS_MAX` at most. */
  first<Item>(items: readonly Item[], bytesEach = DOT_BYTES): Item[] {
    const first = items.slice(0, Math.max(1, Math.min(DOTS_MAX, DETAILS_BYTES / bytesEach)));
    this.#detailsLeft -= first.length * bytesEach;
    return first;
  }

  /** Returns the value, or only its size if the budget is spent. */
  value(bytes: number, read: () => Value): { value: Value } | { valueBytes: number } {
    if (this.isSpent) return { valueBytes: bytes };
    this.spend(bytes);
    return { value: read() };
  }

  spend(bytes: number): void {
    this.#left -= bytes;
  }
}

/** The record that takes a response past this many bytes of values is its last. */
export const VALUES_BYTES = 2 ** 20;

/** The same for everything else that a response says about dots. */
const DETAILS_BYTES = 4 * 2 ** 20;
/** The approximate size of one dot's description, without lists of members. */
export const DOT_BYTES = 300;
/** Reading a dot counts as this many bytes, so a page reads about 250,000. */
const READ_DOT_BYTES = 16;
/** Dots described per record. */
export const DOTS_MAX = 1_000;

export const LIMIT_DEFAULT = 100;
export const LIMIT_MAX = 1_000;
