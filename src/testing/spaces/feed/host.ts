/**
 * Runs the real change feeds on one simulated member, for one run of its process.
 *
 * The default space is not simulated. The named space `HOME` takes its place, and every member keeps it open. So the marks
 * of a feed are stored by real replicas and quorums, and suffer the same faults as the data.
 *
 * A *mark* says how far a feed has delivered a space. docs/internals/FEED.md explains marks and sessions.
 */
import { setMaxListeners } from 'node:events';
import type { Clock } from '../../../../crdts/causality/clock.ts';
import { PATHS_END } from '../../../../crdts/engine/engine.ts';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { keysPrefix, type Path } from '../../../../crdts/encoding/path.ts';
import { Retention } from '../../../core/feed/retention.ts';
import { hex, type Now, type RequestId } from '../../../core/protocol/terms.ts';
import type { IsUnread } from '../../../core/replica/contract.ts';
import type { Channel } from '../../../core/spaces/contract.ts';
import type { Spaces } from '../../../core/spaces/spaces.ts';
import type { Environment } from '../../../runtime/coordination/gateway.ts';
import { Feeds } from '../../../runtime/feed/feeds.ts';
import type { FeedHome, FeedLimits, FeedMember, FeedReplica, FeedSpaces } from '../../../runtime/feed/member.ts';
import { serveTunnel } from '../../../runtime/feed/tunnel.ts';
import type { Timeline } from '../../kit/timeline.ts';
import type { SimulatedCopy } from '../copy.ts';
import type { Machine } from '../machine.ts';
import type { Member, Opened, Service } from '../member.ts';
import type { Leases } from './leases.ts';

export const HOME = 'home';

/** How often a member opens `HOME` or renews its channels. */
const HOME_MS = 100;

export interface HostOptions {
  readonly timeline: Timeline;
  readonly leases: Leases;
  readonly limits: FeedLimits;
  /** Without it, tombstones are dropped as if the feed had been away for more than a day. */
  readonly keepsTombstones: boolean;
  /** True once the run needs feeds no more. */
  readonly isOver: () => boolean;
}

export const environmentOf = (machine: Machine, timeline: Timeline): Environment => ({
  now: () => machine.now(),
  id: () => hex(machine.random.bytes(16)),
  random: () => machine.random.next(),
  after: (ms, callback) => {
    let isCancelled = false;
    // A real timer takes time too, so a loop of them cannot stop the clock.
    machine.after(Math.max(ms, 0.1), () => {
      if (isCancelled) return;
      timeline.woke();
      callback();
    });
    return () => void (isCancelled = true);
  },
});

export class FeedHost implements Service {
  readonly member: Member;
  /** Aborts when the process ends. */
  readonly ended = new AbortController();
  readonly #options: HostOptions;
  readonly #spaces: Spaces;
  readonly #port: Omit<FeedMember, 'home'>;
  readonly #watches = new Set<(space: string) => void>();
  readonly #homeWatches = new Map<() => void, Path>();
  #home: { readonly opened: Opened; readonly port: FeedMember; readonly retention: Retention } | null = null;
  /** Null until `HOME` is open. */
  feeds: Feeds | null = null;

  constructor(member: Member, options: HostOptions) {
    this.member = member;
    this.#options = options;
    // Each session and each call of a consumer listens.
    setMaxListeners(0, this.ended.signal);
    this.#spaces = member.spaces as Spaces;
    const environment = environmentOf(member.machine, options.timeline);
    const lost = (): string[] => [...member.view.keys()].filter((node) => member.isSuspected(node));
    this.#port = { environment, limits: options.limits, spaces: this.#feedSpaces(), node: () => member.node, lost };
    this.#spaces.onTunnel = (channel, header) => this.#accept(channel, header);
    member.machine.after(0, () => this.#keepHome());
  }

  #accept(channel: Channel, header: Uint8Array): void {
    if (this.#home === null) channel.close('NotReady', 'The member is starting.');
    else serveTunnel(this.#home.port, channel, header);
  }

  #keepHome(): void {
    const { member } = this;
    if (this.#options.isOver()) {
      this.#home?.opened.release();
      this.#home = null;
      return;
    }
    member.machine.after(HOME_MS, () => this.#keepHome());
    if (this.#home !== null) return this.#home.opened.copy.run(() => this.#home?.opened.copy.parts.demand());
    const opened = this.#spaces.copies === null ? null : member.open(HOME);
    if (opened === null) return;
    const port = { ...this.#port, home: this.#feedHome(opened.copy) };
    this.#home = { opened, port, retention: new Retention(() => opened.copy.replica.engine) };
    this.feeds = new Feeds(port, (_, options) => this.#options.leases.take(this.ended.signal, options));
  }

  // ---------------------------------------------------------------- what the member calls

  changed(space: string): void {
    for (const changed of this.#watches) changed(space);
  }

  isUnreadIn(space: string): IsUnread {
    let isUnread: IsUnread | undefined;
    return (...question) => {
      if (this.#home === null || !this.#options.keepsTombstones) return false;
      isUnread ??= this.#home.retention.in(space === HOME ? null : space, () => this.#spaces.slotOf(space));
      return isUnread(...question);
    };
  }

  halted(): void {
    this.ended.abort(new HearsayError('Unreachable', `${this.member.name} has stopped.`));
    this.#options.timeline.woke();
  }

  // ---------------------------------------------------------------- what the feeds call

  #checkRunning(): void {
    if (this.ended.signal.aborted) throw new HearsayError('StorageClosed', 'The process has ended.');
  }

  #feedSpaces(): FeedSpaces {
    const { member } = this;
    const call = <Result>(action: (machine: Spaces, at: Now) => Result): Result => {
      this.#checkRunning();
      let result: Result | undefined;
      member.drive((spaces, now) => (result = action(spaces, now)));
      return result as Result;
    };
    const rankOf = (node: string): number => Number(member.isSuspected(node));
    return {
      areRestored: () => false,
      whenOn: async () => {},
      call,
      look: (action) => action(this.#spaces),
      replicaOf: (copy) => this.#feedReplica(copy as SimulatedCopy),
      peers: () => Array.from(member.links.values(), ({ remote }) => remote).sort((a, b) => rankOf(a) - rankOf(b)),
      tunnel: (node, header) => call((spaces) => spaces.openTunnel(node, header)),
      watch: (changed) => {
        const watch = (space: string): void => changed(space);
        this.#watches.add(watch);
        return () => void this.#watches.delete(watch);
      },
    };
  }

  /** Waits for a copy. It gives no answer once it has ended. */
  #wait<Result>(start: (done: (result: Result) => void) => void): Promise<Result> {
    return new Promise((resolve, reject) => {
      this.#checkRunning();
      this.#port.environment.after(this.#options.limits.quorumMs + 50, () => reject(noQuorum()));
      start((result) => {
        this.#options.timeline.woke();
        resolve(result);
      });
    });
  }

  #isReached(copy: SimulatedCopy, start: (deadlineMs: number, now: Now) => RequestId): Promise<boolean> {
    const { quorumMs } = this.#options.limits;
    return this.#wait((done) =>
      copy.request(
        (now) => start(now.monoMs + quorumMs, now),
        ({ isReached }) => done(isReached),
      ),
    );
  }

  async #reach(copy: SimulatedCopy, start: (deadlineMs: number, now: Now) => RequestId): Promise<void> {
    if (!(await this.#isReached(copy, start))) throw noQuorum();
  }

  #feedReplica(copy: SimulatedCopy): FeedReplica {
    const { replica } = copy;
    return {
      engine: replica.engine,
      bases: replica.bases,
      batchClosed: <Value>(read: () => Value) =>
        this.#wait<() => Value>((done) => {
          let outcome: () => Value;
          if (!copy.isEnded)
            copy.whenBatchClosed(
              () => (outcome = outcomeOf(read)),
              () => done(outcome),
            );
        }).then((outcome) => outcome()),
      replicated: (clock) => this.#reach(copy, (endMs, now) => replica.awaitCopies(clock, 'quorum', endMs, now)),
    };
  }

  #feedHome(copy: SimulatedCopy): FeedHome {
    const { replica } = copy;
    copy.onBatch = (paths) => {
      for (const [changed, prefix] of this.#homeWatches)
        if (paths?.some((path) => path.startsWith(prefix)) !== false) changed();
    };
    return {
      ...this.#feedReplica(copy),
      refresh: () =>
        this.#reach(copy, (endMs, now) => replica.read({ start: '', end: PATHS_END }, 'quorum', endMs, now)),
      awaitClock: (clock: Clock) => this.#isReached(copy, (endMs, now) => replica.awaitClock(clock, true, endMs, now)),
      write: (edits) =>
        this.#reach(copy, (endMs, now) => replica.awaitCopies(replica.write(edits, now), 'quorum', endMs, now)),
      watch: (prefix, changed) => {
        this.#homeWatches.set(changed, keysPrefix(prefix));
        return () => void this.#homeWatches.delete(changed);
      },
    };
  }
}

const noQuorum = (): HearsayError => new HearsayError('QuorumNotReached', 'Too few holders answered.');

/** Calls `read` now. The result returns its value, or throws its error. */
function outcomeOf<Value>(read: () => Value): () => Value {
  try {
    const value = read();
    return () => value;
  } catch (error) {
    return () => {
      throw error;
    };
  }
}
