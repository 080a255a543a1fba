/**
 * Tells a leaf which of its writes were refused. A *notice* is a system record that members send only to that leaf
 * (src/cluster/notices.ts), so it waits for a leaf that goes offline, and the leaf stores it like any record.
 *
 * Every member stores every notice, so their number and size are limited. Users share the total
 * (cluster/fair-share.ts): the user who has most loses the oldest.
 */
import { formatActor } from '../../../crdts/dot.ts';
import type { Engine } from '../../../crdts/engine.ts';
import { endOfPrefix, type Path } from '../../../crdts/path.ts';
import { ofKind, type Row } from '../../../crdts/record.ts';
import { encodeValue, overwrite, registerValue, removeRecord } from '../../../crdts/types/register.ts';
import type { Value } from '../../../crdts/value.ts';
import { type Claim, FairShare, userOf } from '../../cluster/fair-share.ts';
import type { Grant } from '../../cluster/grants.ts';
import { type Notice, NOTICES, noticesOf, type StoredNotice } from '../../cluster/notices.ts';
import { NOTE_MS, type Write } from './notes.ts';
import { type Change, type Refusal, writesOf } from './rule.ts';

/** Notices for one leaf, and for all leaves. */
const LEAF_NOTICES_MAX = 100;
const NOTICES_MAX = 20_000;
/** A larger notice loses its value. */
const NOTICE_BYTES_MAX = 8 * 1024;
/** Notices for one batch. */
const BATCH_NOTICES_MAX = 20;
const BATCHES_A_SCAN = 5_000;
const NODE_DIGITS = 32;

export class Notices {
  readonly #engine: Engine;
  readonly #write: Write;
  readonly #wallMs: () => number;
  /** All notices, as of the last scan plus those written here since. */
  readonly #all = new Map<Path, Claim>();
  readonly #room: FairShare;
  readonly #byLeaf = new Map<Path, Set<Path>>();
  #sinceScanCount = Infinity;

  constructor(engine: Engine, write: Write, wallMs: () => number, limit = NOTICES_MAX) {
    this.#room = new FairShare(limit);
    this.#engine = engine;
    this.#write = write;
    this.#wallMs = wallMs;
  }

  add(node: string, changes: readonly Change[], refusal: Refusal, token: Grant | null): void {
    const atMs = this.#wallMs();
    const prefix = noticesOf(node);
    const isCause = ({ path }: Change): number => Number(path === refusal.path);
    // Scan again at times, to count the notices of other members.
    if (++this.#sinceScanCount > BATCHES_A_SCAN) this.#recount();
    const user = userOf(token);
    const own = this.#byLeaf.get(prefix) ?? new Set(this.#scan(prefix));
    this.#byLeaf.set(prefix, own);
    for (const change of changes.toSorted((a, b) => isCause(b) - isCause(a)).slice(0, BATCH_NOTICES_MAX)) {
      const write = writesOf(change, token, atMs).at(-1);
      // A removal without an event is not a write of the app.
      const event = change.added.at(-1);
      if (write === undefined || event === undefined) continue;
      const { key, fields, type, element, oldValue, newValue } = write;
      const isAddition = type === 'counter' && newValue !== undefined;
      const value = isAddition ? Number(newValue) - Number(oldValue ?? 0) : newValue;
      const notice: Notice = { key, fields, type, reason: refusal.reason, atMs, batchSize: changes.length };
      // Members that refuse the same event write to the same path.
      const path = `${prefix}${digits(event.time)}-${formatActor(event.actor)}-${digits(event.n)}`;
      const whole = { ...notice, user, ...(element === undefined ? {} : { element }) };
      const body =
        encoded(value === undefined ? whole : { ...whole, value }) ?? encoded({ ...whole, isTooLarge: true });
      if (body === null) continue;
      this.#write(overwrite(path, body, atMs + NOTE_MS));
      this.#count(path, user);
      own.add(path);
    }
    for (const path of own) {
      if (own.size <= LEAF_NOTICES_MAX) break;
      this.#remove(path);
    }
    this.#room.trim();
  }

  #recount(): void {
    for (const claim of this.#all.values()) claim.release();
    this.#all.clear();
    this.#byLeaf.clear();
    this.#sinceScanCount = 0;
    // A leaf has one user, so one notice of each leaf is decoded.
    const users = new Map<Path, string | undefined>();
    for (const path of this.#scan(NOTICES)) {
      const leaf = leafOf(path);
      const user = users.get(leaf) ?? this.#userAt(path);
      users.set(leaf, user);
      this.#count(path, user ?? leaf);
    }
  }

  #userAt(path: Path): string | undefined {
    return (registerValue(this.#engine.read(path).entries, 0) as StoredNotice | null | undefined)?.user;
  }

  #count(path: Path, user: string): void {
    if (this.#all.has(path)) return;
    const claim = this.#room.claim(user, () => this.#remove(path));
    claim.add();
    this.#all.set(path, claim);
  }

  #remove(path: Path): void {
    this.#write(removeRecord(path));
    this.#forget(path);
  }

  #forget(path: Path): void {
    this.#all.get(path)?.release();
    this.#all.delete(path);
    this.#byLeaf.get(leafOf(path))?.delete(path);
  }

  /** Call when a notice has changed. One that is gone does not count against the limits. */
  changed(path: Path, after: Row): void {
    if (this.#expiryOf(after) === undefined) this.#forget(path);
  }

  #expiryOf({ entries }: Row): number | undefined {
    return ofKind(entries, 'live')[0]?.expires;
  }

  /** Returns the paths of the notices under `prefix`, oldest first. */
  #scan(prefix: Path): Path[] {
    const found: (readonly [Path, number])[] = [];
    for (const [path, row] of this.#engine.rows(prefix, endOfPrefix(prefix))) {
      const expires = this.#expiryOf(row);
      if (expires !== undefined) found.push([path, expires]);
    }
    return found.sort(([, a], [, b]) => a - b).map(([path]) => path);
  }
}

const leafOf = (path: Path): Path => path.slice(0, NOTICES.length + NODE_DIGITS);

const digits = (n: number): string => n.toString(16).padStart(13, '0');

/** Returns null if the notice is too large or too deep. */
function encoded(notice: StoredNotice): Uint8Array | null {
  try {
    const body = encodeValue(notice as unknown as Value);
    return body.length > NOTICE_BYTES_MAX ? null : body;
  } catch {
    return null;
  }
}
