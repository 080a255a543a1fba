/**
 * Describes a record's location for reports: its key, fields, type and set element, or the subject of a system record.
 * Also encodes page cursors as opaque text.
 */
import { hex, unhex } from '../protocol/terms.ts';
import { fromByteString, toByteString } from '../../crdts/bytes.ts';
import { readStored } from '../../crdts/corruption.ts';
import { type Actor, type Dot, formatDot, parseActor } from '../../crdts/dot.ts';
import { HearsayError } from '../../crdts/error.ts';
import { type Path, parsePath, SYSTEM } from '../../crdts/path.ts';
import type { Value } from '../../crdts/value.ts';
import { OPERATIONS } from '../cluster/grants.ts';
import { NOTICES } from '../cluster/notices.ts';
import { MADE, REVOKED } from '../cluster/tokens.ts';
import { NODES, REMOVALS } from '../cluster/node-record.ts';
import { MARKERS } from '../sync/clock-bases.ts';
import type { RecordPlace } from './reports.ts';

export { nameOfCorrupt, placeOfCorrupt, prefixOf } from './names.ts';

/** Throws `RecordDamaged`. */
export function placeOf(path: Path): RecordPlace {
  if (path.startsWith(SYSTEM)) return { key: null, type: 'system', about: aboutOf(path) };
  const { key, fields, type, element } = readStored(path, () => parsePath(path));
  return { key, ...(fields.length > 0 && { fields }), type, ...(element !== undefined && { element }) };
}

const ABOUT: readonly (readonly [prefix: Path, what: string])[] = [
  [NODES, 'node'],
  [REMOVALS, 'removal of node'],
  [NOTICES, 'refused write of node'],
  [OPERATIONS, 'operation'],
  [REVOKED, 'revoked token'],
  [MADE, 'token'],
  [MARKERS, 'clock marker'],
];

function aboutOf(path: Path): string {
  const [prefix, what] = ABOUT.find(([start]) => path.startsWith(start)) ?? [SYSTEM, 'record'];
  // Replace unprintable characters, because the path may come from a peer.
  return `${what} ${path.slice(prefix.length).replace(/[^\x21-\x7e]/g, '?')}`.trimEnd();
}

/** Encodes a path as text. */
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

/** Limits the bytes of user values in one response. Each value can be up to 1 MiB. */
export class ValueBudget {
  #left: number;

  /** The value that exceeds `bytes` is the last one included. */
  constructor(bytes: number) {
    this.#left = bytes;
  }

  get isSpent(): boolean {
    return this.#left <= 0;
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

export const LIMIT_DEFAULT = 100;
export const LIMIT_MAX = 1_000;
