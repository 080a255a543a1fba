/**
 * The keys of one space under which this device has work that no member is known to have. That work is in one of these places:
 *
 *     records            their dots are among the leaf's unsent ones (recorded-keys.ts)
 *     a large removal    its dots count as unsent only when it ends
 *     pending writes     of this tab, on their way to the leader tab
 *     unwritten work     of this tab: the edits of a disconnected document, or a running `put`
 *     the outbox         the files of a page (outbox-keys.ts)
 *
 * The leaf commits its unsent dots with its writes. So they outlast a restart, and a follower tab reads them from its mirror.
 *
 * Invariant: work that moves from one place to the next is always in at least one of them.
 */
import { clockFrom } from '../../../../crdts/causality/clock.ts';
import { endOfName, nameAt } from '../../../../crdts/encoding/path.ts';
import { Cursor, type Hub } from '../hub.ts';
import type { Follow } from '../live.ts';
import type { Source } from '../source.ts';
import { OutboxKeys } from './outbox-keys.ts';
import { RecordedKeys } from './recorded-keys.ts';

const NONE: ReadonlySet<string> = new Set();

const instances = new WeakMap<Hub, UnsentKeys>();

export function unsentKeysOf(hub: Hub): UnsentKeys {
  const keys = instances.get(hub) ?? new UnsentKeys(hub);
  instances.set(hub, keys);
  return keys;
}

export class UnsentKeys {
  readonly #source: Source;
  readonly #cursor: Cursor;
  readonly #recorded = new RecordedKeys();
  readonly #wakes = new Set<() => void>();
  #outbox: OutboxKeys | undefined;
  #keys = NONE;
  /** The keys of all places but the records. */
  #others = NONE;
  /** While somebody follows, `#keys` holds until this is set. A list reads it once for each of its rows. */
  #isStale = true;
  #isWakeDue = false;

  constructor(hub: Hub) {
    this.#source = hub.source;
    this.#cursor = new Cursor(hub, '');
    hub.source.onMove(this.#moved);
  }

  /** From this call on, the keys include the files in a page's outbox. The first read of it takes a moment. */
  includeOutbox(): void {
    const { files, unwritten } = this.#source.shared;
    const outbox = files?.outbox;
    if (outbox !== undefined && !this.#source.isClosed)
      this.#outbox ??= new OutboxKeys(this.#source, outbox, unwritten, this.#moved);
  }

  /** Returns the same set until the keys change. A closed store keeps its last answer. Throws the errors of a read. */
  get(): ReadonlySet<string> {
    if (!this.#source.isLeaf || this.#source.isDestroyed) return NONE;
    if (this.#source.isClosed) return this.#keys;
    this.#cursor.pull((paths) => {
      this.#recorded.changed(paths);
      this.#isStale = true;
    });
    if (this.#isStale || this.#wakes.size === 0) this.#refresh();
    return this.#keys;
  }

  #refresh(): void {
    const { access, shared } = this.#source;
    const { replica, unwritten } = shared;
    if (replica === undefined) return;
    const here = shared.unsentEvents();
    // A tab that has stopped leading reads its former store until the mirror has loaded. That store may lack the last commit.
    const isMoving = here === undefined && access.unapplied !== undefined && !replica.isMirror;
    const paths = [
      ...(access.unapplied ?? []).map(({ path }) => path),
      ...replica.removedPrefixes().filter((prefix) => endOfName(prefix, 0) > 0),
    ];
    const others = new Set([
      ...paths.map((path) => nameAt(path, 0)),
      ...unwritten.keys,
      ...(this.#outbox?.keys ?? []),
      ...(isMoving ? this.#keys : []),
    ]);
    const unsent = clockFrom(here ?? replica.unsentEvents());
    const changed = [...(isMoving ? [] : this.#recorded.update(replica, unsent)), ...this.#others, ...others];
    this.#isStale = false;
    this.#others = others;
    // Most writes are to a key that is unsent already.
    if (changed.some((key) => this.#keys.has(key) !== (others.has(key) || this.#recorded.has(key))))
      this.#keys = new Set([...this.#recorded.keys, ...others]);
  }

  /** Wakes in a microtask, so that the writes of one loop cost one update. */
  readonly follow: Follow = (wake) => {
    const stop = this.#cursor.follow(this.#moved);
    this.#wakes.add(wake);
    return () => {
      stop();
      this.#wakes.delete(wake);
    };
  };

  readonly #moved = (): void => {
    this.#isStale = true;
    if (this.#isWakeDue || this.#wakes.size === 0) return;
    this.#isWakeDue = true;
    queueMicrotask(() => {
      this.#isWakeDue = false;
      for (const wake of [...this.#wakes]) wake();
    });
  };
}
