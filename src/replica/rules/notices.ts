/**
 * Tells a leaf which of its writes were refused. A *notice* is a system record that members send only to that leaf
 * (src/cluster/notices.ts), so it waits for a leaf that goes offline, and the leaf stores it like any record.
 *
 * Every member stores every notice, so their number and size are limited. The oldest go first.
 */
import { formatActor } from '../../../crdts/dot.ts';
import type { Engine } from '../../../crdts/engine.ts';
import { endOfPrefix, type Path } from '../../../crdts/path.ts';
import { ofKind, type Row } from '../../../crdts/record.ts';
import { encodeValue, overwrite, removeRecord } from '../../../crdts/types/register.ts';
import type { Value } from '../../../crdts/value.ts';
import type { Grant } from '../../cluster/grants.ts';
import { type Notice, NOTICES, noticesOf } from '../../cluster/notices.ts';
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
  /** The paths of all notices, oldest first, as of the last scan plus those written here since. */
  #all: Set<Path> | null = null;
  readonly #byLeaf = new Map<Path, Set<Path>>();
  #sinceScanCount = 0;

  constructor(engine: Engine, write: Write, wallMs: () => number) {
    this.#engine = engine;
    this.#write = write;
    this.#wallMs = wallMs;
  }

  add(node: string, changes: readonly Change[], refusal: Refusal, token: Grant | null): void {
    const atMs = this.#wallMs();
    const prefix = noticesOf(node);
    const isCause = ({ path }: Change): number => Number(path === refusal.path);
    // Scan again at times, to count the notices of other members.
    if (this.#all === null || ++this.#sinceScanCount > BATCHES_A_SCAN) {
      this.#all = new Set(this.#scan(NOTICES));
      this.#byLeaf.clear();
      this.#sinceScanCount = 0;
    }
    const all = this.#all;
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
      const whole = { ...notice, ...(element === undefined ? {} : { element }) };
      const body =
        encoded(value === undefined ? whole : { ...whole, value }) ?? encoded({ ...whole, isTooLarge: true });
      if (body === null) continue;
      this.#write(overwrite(path, body, atMs + NOTE_MS));
      all.add(path);
      own.add(path);
    }
    this.#trim(own, LEAF_NOTICES_MAX);
    this.#trim(all, NOTICES_MAX);
  }

  #trim(paths: Set<Path>, max: number): void {
    for (const path of paths) {
      if (paths.size <= max) break;
      this.#write(removeRecord(path));
      paths.delete(path);
    }
  }

  /** Call when a notice has changed. One that is gone does not count against the limits. */
  changed(path: Path, after: Row): void {
    if (this.#expiryOf(after) !== undefined) return;
    this.#all?.delete(path);
    this.#byLeaf.get(path.slice(0, NOTICES.length + NODE_DIGITS))?.delete(path);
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

const digits = (n: number): string => n.toString(16).padStart(13, '0');

/** Returns null if the notice is too large or too deep. */
function encoded(notice: Notice): Uint8Array | null {
  try {
    const body = encodeValue(notice as unknown as Value);
    return body.length > NOTICE_BYTES_MAX ? null : body;
  } catch {
    return null;
  }
}
