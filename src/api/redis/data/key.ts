/**
 * A key as Redis sees it, within one transaction.
 *
 * A key of Redis has one type. Here it can have several, from an app or from concurrent commands. A command works if the key has its
 * type or is empty, so all data stays within reach. `TYPE` names the first in the order of `TYPES`.
 */
import { DEADLINE_FIELD, deadlinePath } from '../../../../crdts/deadlines/deadline-path.ts';
import { ExpiringKey } from '../../../../crdts/deadlines/expiring-key.ts';
import { groupsIn, isPresent, removalOf } from '../../../../crdts/handles/host.ts';
import { kindOfName, kindsIn, type MapKind } from '../../../../crdts/handles/map-kinds.ts';
import {
  endOfPrefix,
  fieldPrefix,
  nameAt,
  type Path,
  TYPE_BYTES,
  typed,
  typeNameOf,
} from '../../../../crdts/encoding/path.ts';
import { expiryOf } from '../../../../crdts/records/record.ts';
import type { Edit } from '../../../../crdts/records/records.ts';
import { type Bytes, quoted, RedisError } from '../replies.ts';
import { Cell } from './cell.ts';
import type { Transaction } from './transaction.ts';
import { nameOf } from './values.ts';

/** Only `DEL`, `SET` and the commands for any key work on those after the first four. */
const TYPES = [
  'string',
  'hash',
  'list',
  'set',
  'set-remove-wins',
  'flag',
  'flag-disable-wins',
  'stock',
  'document',
] as const;

export type KeyType = (typeof TYPES)[number];

/** A key with more records is deleted in slices, where that is possible. */
const BATCH_REMOVALS_MAX = 1_000;

const typeOfKind = (kind: MapKind): KeyType => (kind === 'map' ? 'hash' : kind);

/** False for the names under which a map stores a list, document, stock or deadline. */
export const isHashField = (name: string): boolean => name !== DEADLINE_FIELD && kindOfName(name) === 'map';

export class Key extends ExpiringKey<void> {
  readonly #transaction: Transaction;
  readonly #checkRemoval: ((key: Key) => void) | undefined;

  /** `checkRemoval` throws unless the write rules let the client delete the key. */
  constructor(transaction: Transaction, prefix: Path, checkRemoval?: (key: Key) => void) {
    super(transaction, prefix);
    this.#transaction = transaction;
    this.#checkRemoval = checkRemoval;
  }

  // ---------------------------------------------------------------- types

  get type(): KeyType | undefined {
    const types = this.#types();
    return TYPES.find((type) => types.includes(type));
  }

  /** Returns whether the key exists. Throws if it has only other types. */
  expect(type: KeyType): boolean {
    const path = this.#anyPath();
    if (path === undefined) return false;
    if (this.#typeAt(path) === type || this.#types().includes(type)) return true;
    throw new RedisError('WRONGTYPE Operation against a key holding the wrong kind of value');
  }

  override has(): boolean {
    return this.#anyPath() !== undefined;
  }

  /** Returns the path of any record that the key has. */
  #anyPath(): Path | undefined {
    const { spaceHost: host, prefix } = this;
    const { live } = this.#transaction;
    const sample = live.plainKeys.isPlain(prefix) ? prefix + TYPE_BYTES.register : live.sampleOf(prefix);
    if (sample !== undefined && isPresent(sample, host.entries(sample), host.nowMs())) return sample;
    for (const [path, entries] of host.scan(prefix, endOfPrefix(prefix))) {
      if (!isPresent(path, entries, host.nowMs())) continue;
      live.keepSample(prefix, path);
      return path;
    }
    return undefined;
  }

  #types(): KeyType[] {
    const map = typed(this.prefix, 'map');
    return [...groupsIn(this.spaceHost, this.prefix, () => map.length)].flatMap(([path]) =>
      path === map ? Array.from(kindsIn(this.spaceHost, map), typeOfKind) : this.#typeAt(path),
    );
  }

  #typeAt(path: Path): KeyType {
    const type = typeNameOf(path.charCodeAt(this.prefix.length));
    if (type === 'map') return typeOfKind(kindOfName(nameAt(path, this.prefix.length + 1)));
    return type === 'register' || type === 'counter' ? 'string' : type;
  }

  // ---------------------------------------------------------------- contents

  get cell(): Cell {
    return new Cell(this.spaceHost, this.prefix);
  }

  /** Returns null if the key is empty. Throws if it has only other types. */
  string(): Bytes | null {
    const bytes = this.cell.get();
    if (bytes === null) this.expect('string');
    return bytes;
  }

  field(bytes: Bytes): Cell {
    const name = nameOf(bytes);
    if (!isHashField(name)) throw new RedisError(`UNSUPPORTED hearsay reserves the field name ${quoted(bytes)}`);
    return new Cell(this.spaceHost, fieldPrefix(typed(this.prefix, 'map'), name));
  }

  write(edits: readonly Edit[]): void {
    if (edits.length > 0) this.spaceHost.write(edits);
  }

  /** Removes all records, also hidden ones. `maySlice` says that the transaction does nothing else. */
  remove(maySlice = false): void {
    const transaction = this.#transaction;
    const edits: Edit[] = [];
    for (const [path, entries] of transaction.scan(this.prefix, endOfPrefix(this.prefix))) {
      if (isPresent(path, entries, 0)) edits.push(removalOf(path));
      if (edits.length <= BATCH_REMOVALS_MAX || !maySlice) continue;
      transaction.largeRemoval = this.prefix;
      return;
    }
    transaction.write(edits);
  }

  // ---------------------------------------------------------------- deadlines

  override expire(ttlMs: number): void {
    this.#checkRemoval?.(this);
    super.expire(ttlMs);
  }

  override persist(): void {
    if (this.ttlMs() === undefined) return;
    this.#checkRemoval?.(this);
    super.persist();
  }

  /** Whether a deadline is stored, even one that has passed. */
  get hasDeadline(): boolean {
    return expiryOf(this.#transaction.entries(deadlinePath(this.prefix))) !== 0;
  }

  /** Call for a change that keeps the time to live. One that an app has given to the register becomes the key's deadline. */
  keepTtl(): void {
    const isOwn = expiryOf(this.spaceHost.entries(typed(this.prefix, 'register'))) > this.spaceHost.nowMs();
    if (isOwn) this.expire(this.ttlMs()!);
  }
}
