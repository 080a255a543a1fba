/**
 * Reads the refused writes that a replica has stored (src/core/replica/outcomes/refusal-inbox.ts), in whichever tab it runs. Documents,
 * undo and `hearsay/accounts` build on it. A member has only the work that has met a delete, and a closed store has none.
 */
import { toByteString } from '../../../../crdts/encoding/bytes.ts';
import { Clock } from '../../../../crdts/causality/clock.ts';
import type { OrderedStore } from '../../../../crdts/ordered/store.ts';
import { refusalsIn, refusedDotsOf, stateIn, versionIn } from '../../../core/replica/outcomes/stored-refusals.ts';
import { LAST_WITHHELD } from '../../../core/replica/outcomes/withholding.ts';
import { idle, type Timer } from '../../../platform/system/timers.ts';
import type { SpaceContext } from './context.ts';
import type { StoredRefusal } from '../../../core/cluster/notices.ts';
import type { Refusals } from '../../access/local.ts';

/** Refusals are not records, so no watch reports them. */
const POLL_MS = 100;
/** Subscribers hear of a refusal no later than of these events. */
const EVENTS = ['status', 'caughtUp'] as const;

interface Owner {
  status(): { readonly state: string; readonly role: string };
  on(name: (typeof EVENTS)[number] | 'closing', listener: () => void): unknown;
  off(name: (typeof EVENTS)[number], listener: () => void): unknown;
}

interface Snapshot {
  readonly version: number;
  readonly dots: Clock;
  readonly time: number;
  readonly lastWithheld: string;
  list?: readonly StoredRefusal[];
}

const NONE: Snapshot = { version: 0, dots: new Clock(), time: 0, lastWithheld: '', list: [] };

export class StoredRefusals implements Refusals {
  readonly #context: SpaceContext;
  readonly #owner: Owner | undefined;
  readonly #isLeaf: boolean;
  #isListed: boolean;
  #snapshot = NONE;
  /** What subscribers last heard of. */
  #notified: Snapshot | undefined;
  readonly #wakes = new Set<() => void>();
  #timer: Timer | undefined;
  readonly #dismissed: string[] = [];
  #dismissal: Promise<void> | undefined;

  constructor(context: SpaceContext) {
    this.#context = context;
    this.#owner = context.space as Owner | undefined;
    const status = this.#owner?.status();
    this.#isLeaf = status?.role === 'leaf';
    this.#isListed = status?.state === 'open';
    if (!this.#isListed) return;
    this.#owner?.on('closing', () => {
      if (this.#dismissed.length > 0) this.change(this.#dismissed.splice(0)).catch(() => {});
      // The other listeners of this event may still write, and need to know what was refused.
      queueMicrotask(() => this.#close());
    });
  }

  get isOfLeaf(): boolean {
    return this.#isListed && this.#isLeaf;
  }

  get dots(): Clock {
    return this.#current.dots;
  }

  get time(): number {
    return this.#current.time;
  }

  get lastWithheld(): string | undefined {
    return this.#store && this.#current.lastWithheld;
  }

  get list(): readonly StoredRefusal[] {
    return (this.#current.list ??= [...refusalsIn(this.#store as OrderedStore)]);
  }

  between(start: string, end: string): StoredRefusal[] {
    const store = this.#store;
    return store === undefined ? [] : [...refusalsIn(store, start, end)];
  }

  async change(removed: readonly string[], added: readonly StoredRefusal[] = []): Promise<void> {
    await this.#context.notes.changeRefusals(removed, added);
    this.#notify();
  }

  dismiss(ids: readonly string[]): Promise<void> {
    for (const id of ids) this.#dismissed.push(id);
    return (this.#dismissal ??= Promise.resolve().then(() => {
      this.#dismissal = undefined;
      return this.change(this.#dismissed.splice(0));
    }));
  }

  subscribe(wake: () => void): () => void {
    const own = (): void => wake();
    this.#wakes.add(own);
    this.#follow();
    return () => {
      this.#wakes.delete(own);
      this.#follow();
    };
  }

  #follow(): void {
    const isDue = this.#isListed && this.#wakes.size > 0;
    if (isDue === (this.#timer !== undefined)) return;
    clearInterval(this.#timer);
    this.#timer = isDue ? idle(setInterval(this.#notify, POLL_MS)) : undefined;
    for (const event of EVENTS) this.#owner?.[isDue ? 'on' : 'off'](event, this.#notify);
  }

  readonly #notify = (): void => {
    const current = this.#current;
    if (current === this.#notified) return;
    this.#notified = current;
    for (const wake of [...this.#wakes]) if (this.#wakes.has(wake)) wake();
  };

  #close(): void {
    this.#isListed = false;
    this.#follow();
    this.#notify();
  }

  get #store(): OrderedStore | undefined {
    return this.#isListed ? this.#context.observed?.engine.store : undefined;
  }

  get #current(): Snapshot {
    const store = this.#store;
    if (store === undefined) return NONE;
    try {
      const version = versionIn(store);
      const last = store.get(LAST_WITHHELD);
      const lastWithheld = last === undefined ? '' : toByteString(last);
      if (version !== this.#snapshot.version || lastWithheld !== this.#snapshot.lastWithheld) {
        const state = stateIn(store);
        this.#snapshot = { version, dots: refusedDotsOf(state), time: state.time, lastWithheld };
      }
    } catch {
      // The store has failed or is moving to another tab. It reports that itself.
    }
    return this.#snapshot;
  }
}
