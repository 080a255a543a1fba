/**
 * Tells all tabs of a store about work that the leader cannot count, because it is only in one tab's memory: unwritten
 * work (space/unwritten.ts), and writes on their way to the leader. A space with such work is *busy*.
 *
 * A tab reports when it gets unwritten work, when it is asked, and when what it has reported is durable. An ordinary write
 * causes no report, because the write itself reaches the leader as soon. Tabs of 0.2.0 take no part.
 */
import type { Unwritten } from '../api/store/space/unwritten.ts';
import { soon } from '../platform/system/timers.ts';

/** A tab that does not answer in this time has crashed or is frozen. It counts again from its next report. */
const ANSWER_MS = 2_000;

/** One space as this tab has it. See `TabCoordinator`. */
export interface SpaceWork {
  readonly unwritten: Unwritten;
  readonly hasOrders: boolean;
  flush(): Promise<void>;
}

interface Report {
  readonly tab: string;
  /** Null if the tab has closed the store. */
  readonly busy: readonly string[] | null;
  /** Asks every tab for a report that has this id in `answers`. */
  readonly asks?: string;
  /** With `asks`: the tabs first write their unwritten work. */
  readonly mustWrite?: boolean;
  readonly answers?: string;
}

export class TabWork {
  /** Called when `busy` has changed. */
  changed = (): void => {};
  readonly #tab = crypto.getRandomValues(new Uint32Array(2)).join('-');
  readonly #channel: BroadcastChannel;
  readonly #spaces: () => (readonly [name: string, work: SpaceWork])[];
  /** The last report of each tab, including this one. */
  readonly #reports = new Map<string, readonly string[]>();
  readonly #listeners = new Set<(report: Report) => void>();
  readonly #flushing = new Set<SpaceWork>();
  #askCount = 0;
  #isReportDue = false;
  #isClosed = false;

  /** `spaces` returns those that this tab has open. The default space is ''. */
  constructor(name: string, spaces: () => (readonly [name: string, work: SpaceWork])[]) {
    this.#spaces = spaces;
    this.#channel = new BroadcastChannel(`hearsay: ${name} (work)`);
    this.#channel.onmessage = ({ data }) => this.#received(data as Report);
    globalThis.addEventListener?.('pagehide', this.#leave);
    this.#send({ busy: [], asks: this.#tab });
  }

  /** The spaces that are busy in any tab. */
  get busy(): string[] {
    return [...new Set([...this.#reports.values()].flat())];
  }

  /** The spaces that have unwritten work in this tab, reported or not. */
  get unwrittenHere(): string[] {
    return this.#spaces().flatMap(([name, { unwritten }]) => (unwritten.count > 0 ? name : []));
  }

  /** This tab's part of `busy`. */
  get reportedHere(): readonly string[] {
    return this.#reports.get(this.#tab) ?? [];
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

  /** Resolves when `busy` has the work that any tab had at the time of the call. */
  gather(mustWrite: boolean): Promise<void> {
    const asks = `${this.#tab} ${++this.#askCount}`;
    this.#report({ asks, mustWrite }, mustWrite);
    const silent = new Set(this.#reports.keys());
    silent.delete(this.#tab);
    return new Promise((resolve) => {
      const end = (): void => {
        clearTimeout(timer);
        this.#listeners.delete(listen);
        for (const tab of silent) this.#note({ tab, busy: null });
        resolve();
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

  #received(report: Report): void {
    this.#note(report);
    if (report.asks !== undefined) this.#report({ answers: report.asks }, report.mustWrite);
    for (const listener of [...this.#listeners]) listener(report);
  }

  #report(fields: Omit<Report, 'tab' | 'busy'>, mustWrite = false): void {
    const busy: string[] = [];
    for (const [name, work] of this.#spaces()) {
      if (mustWrite) work.unwritten.write();
      if (work.hasOrders) void this.#updateOnceDurable(work);
      if (work.hasOrders || work.unwritten.count > 0) busy.push(name);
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
    const report = { ...fields, tab: this.#tab };
    this.#channel.postMessage(report);
    this.#note(report);
  }

  #note({ tab, busy }: Report): void {
    const before = JSON.stringify(this.busy);
    if (busy === null) this.#reports.delete(tab);
    else this.#reports.set(tab, busy);
    if (JSON.stringify(this.busy) !== before) this.changed();
  }

  readonly #leave = (): void => this.#send({ busy: null });

  close(): void {
    this.#leave();
    this.#isClosed = true;
    globalThis.removeEventListener?.('pagehide', this.#leave);
    this.#channel.close();
  }
}
