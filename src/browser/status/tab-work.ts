/**
 * Tells all tabs of a store about work that the leader cannot count, because it is only in one tab's memory: unwritten
 * work (src/api/store/space/unwritten.ts), and writes on their way to the leader. A space with such work is *busy*.
 *
 * A tab reports when it gets unwritten work, when it is asked, and when what it has reported is durable. An ordinary write
 * causes no report, because the write itself reaches the leader as soon.
 *
 * A tab that exists but does not answer is *silent*. It may have begun to hang before it could report, so nothing is erased
 * without force, and it counts as busy. A hidden tab that was idle does not count as busy: phones suspend such tabs without
 * notice, and `device.saved()` would never resolve there.
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { Unwritten } from '../../api/store/space/unwritten.ts';
import { idle, soon, type Timer } from '../../platform/system/timers.ts';
import { type TabState, WorkLock } from './work-lock.ts';

/** A tab that does not answer in this time has crashed or hangs. Its lock then tells which. */
const ANSWER_MS = 2_000;
/** Without Web Locks, a tab counts until it has been silent this long. After a crash, nothing is saved for as long. */
export const CRASHED_MS = 300_000;
/** How often a busy tab is asked whether it still exists. */
const PROBE_MS = 10_000;

/** One space as this tab has it. See `TabCoordinator`. */
export interface SpaceWork {
  readonly unwritten: Unwritten;
  readonly hasForwardedWrites: boolean;
  readonly hasPending: boolean;
  flush(): Promise<void>;
  limit(wait: Promise<void>): Promise<void>;
}

/**
 * Tabs of different releases exchange these, so the names of the fields must not change. Each tab also holds a Web Lock
 * whose name has its last report (work-lock.ts).
 */
interface Report {
  readonly tab: string;
  /** Null if the tab has closed the store. */
  readonly busy: readonly string[] | null;
  readonly isHidden?: boolean | undefined;
  /** Asks every tab for a report that has this id in `answers`. */
  readonly asks?: string;
  /** With `asks`: the tabs first write their unwritten work. */
  readonly mustWrite?: boolean;
  readonly answers?: string;
  /** The tab has set a written mark (written-mark.ts). */
  readonly hasMarked?: true;
}

export class TabWork {
  /** Called when `busy` has changed. */
  changed = (): void => {};
  /** Called when another tab has set a written mark. */
  marked = (): void => {};
  /** False once a silent tab has counted as busy in the default space, because its work may be in any. */
  isBusyExact = true;
  readonly #only: string | undefined;
  readonly #lock: WorkLock;
  #probe: Timer | undefined;
  readonly #tab = crypto.getRandomValues(new Uint32Array(2)).join('-');
  readonly #channel: BroadcastChannel;
  readonly #spaces: () => (readonly [name: string, work: SpaceWork])[];
  /** The last report of each tab, including this one. */
  readonly #reports = new Map<string, TabState>();
  /** When each silent tab first failed to answer. Monotonic. */
  readonly #silentSinceMs = new Map<string, number>();
  readonly #listeners = new Set<(report: Report) => void>();
  readonly #flushing = new Set<SpaceWork>();
  #askCount = 0;
  #isReportDue = false;
  /** True between `pagehide` and `pageshow`. */
  #hasLeft = false;
  #isClosed = false;

  /** `spaces` returns those that this tab has open. The default space is ''. With `only`, this tab ignores the others. */
  constructor(name: string, spaces: () => (readonly [name: string, work: SpaceWork])[], only?: string) {
    this.#only = only;
    this.#lock = new WorkLock(name);
    this.#spaces = spaces;
    this.#channel = new BroadcastChannel(`hearsay: ${name} (work)`);
    this.#channel.onmessage = ({ data }) => this.#received(data as Report);
    globalThis.addEventListener?.('pagehide', this.#leave);
    globalThis.addEventListener?.('pageshow', this.#return);
    globalThis.addEventListener?.('visibilitychange', this.#announce);
    this.#send({ busy: [], asks: this.#tab });
    void this.#readLocks(new Set());
  }

  /** The spaces that are busy in any tab. */
  get busy(): string[] {
    return [...new Set([...this.#reports.values()].flatMap(({ busy }) => busy))].filter(
      (name) => name === (this.#only ?? name),
    );
  }

  /** The spaces that have unwritten work in this tab, reported or not. */
  get unwrittenHere(): string[] {
    return this.#spaces().flatMap(([name, { unwritten }]) => (unwritten.count > 0 ? name : []));
  }

  /** This tab's part of `busy`. */
  get reportedHere(): readonly string[] {
    return this.#reports.get(this.#tab)?.busy ?? [];
  }

  /** Call when this tab's work may have changed. */
  readonly update = (): void => {
    if (this.#isReportDue || this.unwrittenHere.length + this.reportedHere.length === 0) return;
    this.#isReportDue = true;
    queueMicrotask(() => {
      this.#isReportDue = false;
      this.#report({});
    });
  };

  /**
   * Makes this tab's writes to all spaces durable. Resolves with the number of spaces that had work which could not be written
   * yet, such as a running `put`. Rejects if a storage stalls for long.
   */
  readonly flushHere = async (): Promise<number> => {
    const spaces = this.#spaces().map(([, work]) => work);
    for (const { unwritten } of spaces) unwritten.write();
    const unwrittenCount = this.unwrittenHere.length;
    // A space that has failed for good reports that itself, and waiting would save nothing.
    await Promise.all(spaces.filter((work) => work.hasPending).map((work) => work.limit(work.flush().catch(() => {}))));
    return unwrittenCount;
  };

  /** Resolves when `busy` has the work that any tab had at the time of the call. */
  async gather(mustWrite: boolean): Promise<void> {
    const hasFoundTabs = await this.#ask(mustWrite);
    if (hasFoundTabs) await this.#ask(mustWrite);
  }

  /** Call after `gather`. Throws `WritesUnsent` while a tab is silent. */
  checkAnswered(): void {
    const count = this.#silentSinceMs.size;
    if (count === 0) return;
    const text = 'Another tab does not answer, and may have unsaved work. Switch to it or close it, or set isForced.';
    throw new HearsayError('WritesUnsent', text, { count, tabs: count });
  }

  /** Waits for the answers of the known tabs. Resolves with whether the locks show further ones. */
  #ask(mustWrite: boolean): Promise<boolean> {
    const asks = `${this.#tab} ${++this.#askCount}`;
    this.#report({ asks, mustWrite }, mustWrite);
    const silent = new Set(this.#reports.keys());
    silent.delete(this.#tab);
    return new Promise((resolve) => {
      const end = (): void => {
        clearTimeout(timer);
        this.#listeners.delete(listen);
        resolve(this.#readLocks(silent));
      };
      const listen = ({ tab, busy, answers }: Report): void => {
        if (answers === asks || busy === null) silent.delete(tab);
        if (silent.size === 0) end();
      };
      // Read queued answers first: this thread may have been the slow one.
      const timer = setTimeout(() => soon(end), ANSWER_MS);
      this.#listeners.add(listen);
      if (silent.size === 0) end();
    });
  }

  /** Takes the reports of the silent tabs, and of those that have never answered, from their locks. Returns whether there are any of the latter. */
  async #readLocks(silent: ReadonlySet<string>): Promise<boolean> {
    const heard = new Set([...this.#reports.keys()].filter((tab) => !silent.has(tab)));
    const listen = ({ tab }: Report): void => void heard.add(tab);
    this.#listeners.add(listen);
    const holders = await this.#lock.holders();
    this.#listeners.delete(listen);
    for (const tab of silent) if (!heard.has(tab)) this.#noteSilent(tab, holders.get(tab));
    const found = [...holders].filter(([tab]) => !heard.has(tab) && !silent.has(tab));
    for (const [tab, state] of found) this.#note({ tab, ...state });
    return found.length > 0;
  }

  /** `locked` is what the tab's lock says, if it holds one. */
  #noteSilent(tab: string, locked: TabState | undefined): void {
    const sinceMs = this.#silentSinceMs.get(tab) ?? performance.now();
    const isPresumedAlive = !this.#lock.isAvailable && performance.now() - sinceMs < CRASHED_MS;
    const state = isPresumedAlive ? this.#reports.get(tab) : locked;
    if (state === undefined) {
      this.#silentSinceMs.delete(tab);
      return this.#note({ tab, busy: null });
    }
    this.#silentSinceMs.set(tab, sinceMs);
    const isBelieved = state.busy.length > 0 || state.isHidden === true;
    this.isBusyExact &&= isBelieved;
    this.#note({ ...state, tab, busy: isBelieved ? state.busy : [this.#only ?? ''] });
  }

  announceMark(): void {
    this.#send({ busy: this.reportedHere, hasMarked: true });
  }

  #received(report: Report): void {
    this.#silentSinceMs.delete(report.tab);
    if (report.hasMarked) this.marked();
    this.#note(report);
    if (report.asks !== undefined) this.#report({ answers: report.asks }, report.mustWrite);
    for (const listener of [...this.#listeners]) listener(report);
  }

  #report(fields: Omit<Report, 'tab' | 'busy'>, mustWrite = false): void {
    const busy: string[] = [];
    for (const [name, work] of this.#spaces()) {
      if (mustWrite) work.unwritten.write();
      if (work.hasForwardedWrites) void this.#updateOnceDurable(work);
      if (work.hasForwardedWrites || work.unwritten.count > 0) busy.push(name);
    }
    this.#send({ ...fields, busy });
  }

  async #updateOnceDurable(work: SpaceWork): Promise<void> {
    if (this.#flushing.has(work) || this.#isClosed) return;
    this.#flushing.add(work);
    // A space reports its own failure.
    await work.flush().catch(() => {});
    this.#flushing.delete(work);
    soon(this.update);
  }

  #send(fields: Omit<Report, 'tab'>): void {
    if (this.#isClosed) return;
    const busy = this.#hasLeft ? null : fields.busy;
    const isHidden = globalThis.document?.hidden === true;
    const report: Report = { ...fields, busy, isHidden, tab: this.#tab };
    if (busy === null) this.#lock.release();
    else this.#lock.hold(this.#tab, { busy, isHidden });
    this.#channel.postMessage(report);
    this.#note(report);
  }

  #note({ tab, busy, isHidden }: Report): void {
    const before = JSON.stringify(this.busy);
    if (busy === null) this.#reports.delete(tab);
    else this.#reports.set(tab, { busy, isHidden });
    if (JSON.stringify(this.busy) !== before) this.changed();
    if (tab === this.#tab || !busy?.length || this.#isClosed) return;
    const probe = (): void => {
      this.#probe = undefined;
      if (this.busy.length > 0) void this.gather(false);
    };
    this.#probe ??= idle(setTimeout(probe, PROBE_MS));
  }

  readonly #announce = (): void => this.#report({});

  readonly #leave = (): void => {
    this.#hasLeft = true;
    this.#send({ busy: null });
  };

  readonly #return = (): void => {
    this.#hasLeft = false;
    this.#announce();
  };

  close(): void {
    this.#leave();
    this.#isClosed = true;
    clearTimeout(this.#probe);
    globalThis.removeEventListener?.('pageshow', this.#return);
    globalThis.removeEventListener?.('visibilitychange', this.#announce);
    globalThis.removeEventListener?.('pagehide', this.#leave);
    this.#channel.close();
  }
}
