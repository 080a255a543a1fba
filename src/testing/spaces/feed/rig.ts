/**
 * One feed in a simulated cluster: its hosts on the members, its consumers' shared storage, and the checks at the end.
 *
 * host.ts has the hosts and `HOME`, sink.ts the storage, and audit.ts the checks of what is delivered.
 * docs/internals/FEED.md explains sessions, and docs/reference/KNOWN-FAULTS.md lists the known fault F135.
 */
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { abortWith, unlessAborted } from '../../../platform/system/abort.ts';
import type { FeedBatch, FeedScope, FeedSession, SessionOptions } from '../../../runtime/feed/contract.ts';
import type { FeedLimits } from '../../../runtime/feed/member.ts';
import { excuseOf } from '../../kit/excuses.ts';
import { failure } from '../../kit/failure.ts';
import type { Member } from '../member.ts';
import { comeToRest, mustReach, settle, stopFaults } from '../rest.ts';
import type { World } from '../world.ts';
import { Audit } from './audit.ts';
import { FeedHost, HOME } from './host.ts';
import { Leases } from './leases.ts';
import { Sink } from './sink.ts';

export const FEED = 'feed';

/** A tenth of the real durations, or less. */
export const LIMITS: FeedLimits = {
  pageRecords: 4_000,
  batchChanges: 1_000,
  pendingMax: 5_000,
  tickMs: 50,
  sweepMs: 1_000,
  quorumMs: 500,
};

export interface RigOptions {
  /** The named spaces that the scope covers. */
  readonly spaces: readonly string[];
  readonly scope: FeedScope;
  readonly limits: FeedLimits;
  readonly keepsTombstones: boolean;
}

export type Batch = Pick<FeedBatch, 'changes' | 'isCaughtUp' | 'position'>;

export class Rig {
  readonly audit: Audit;
  readonly leases: Leases;
  readonly scope: FeedScope;
  sink = new Sink();
  /** Whether the last batch said so. */
  isCaughtUp = false;
  readonly #world: World;
  readonly #options: RigOptions;
  readonly #spaces: readonly string[];
  /** When the call that opened the latest session began. */
  #openedMs = 0;
  /** When the session's backlog was fixed: at its start, or at the first batch after it had caught up. */
  #behindMs: number | undefined;
  /** For each key, the number of its latest delivery. Only those up to `#confirmedCount` are acknowledged. */
  readonly #deliveries = new Map<string, number>();
  readonly #unconfirmed = new Set<string>();
  /** The keys that differed in the latest comparison, and were excused. */
  readonly #excusedKeys = new Set<string>();
  #batchCount = 0;
  #confirmedCount = 0;
  #isOver = false;

  /** Create it before the members. */
  constructor(world: World, options: RigOptions) {
    const { timeline } = world;
    this.#world = world;
    this.#options = options;
    this.#spaces = options.scope.defaultSpace === true ? [...options.spaces, HOME] : options.spaces;
    this.scope = options.scope;
    this.audit = new Audit(world);
    const leases = (this.leases = new Leases(timeline));
    world.ledgerOf(HOME);
    world.newService = (member) => new FeedHost(member, { ...options, timeline, leases, isOver: () => this.#isOver });
  }

  /** Opens a session as a client over the network does: its calls fail when the member stops. */
  async open(member: Member, options: SessionOptions): Promise<FeedSession> {
    const { timeline } = this.#world;
    const { feeds, ended } = (member.service as FeedHost | undefined) ?? {};
    if (!feeds || !ended) throw new HearsayError('Unreachable', `${member.name} does not answer.`);
    const openedMs = timeline.nowMs;
    const session = await unlessAborted(feeds.open(FEED, options), ended.signal);
    this.#openedMs = this.#behindMs = openedMs;
    for (const [name, count] of this.#deliveries) if (count > this.#confirmedCount) this.#unconfirmed.add(name);
    timeline.note(`the feed opens on ${member.name}`);
    timeline.count('feed: sessions');
    const over = new AbortController();
    abortWith(over, session.signal, ended.signal);
    return {
      signal: over.signal,
      next: (signal, changesMax) => unlessAborted(session.next(signal, changesMax), ended.signal),
      ack: (sequence) => unlessAborted(session.ack(sequence), ended.signal),
      close: () => unlessAborted(session.close(), ended.signal).catch(() => {}),
    };
  }

  /** Stores and checks a batch. Call the result once its acknowledgement is confirmed. */
  apply({ changes, isCaughtUp, position }: Batch): () => void {
    const { timeline } = this.#world;
    const count = ++this.#batchCount;
    for (const change of changes) {
      const place = ['space' in change ? (change.space ?? HOME) : '', 'key' in change ? change.key : ''].join(' ');
      timeline.note(
        `the feed delivers ${change.type} ${place} ${'value' in change ? JSON.stringify(change.value) : ''}`,
      );
      timeline.count(`feed: ${change.type}`);
      this.#deliveries.set(place, count);
      this.audit.apply(this.sink, change);
    }
    this.sink.position = position;
    this.isCaughtUp = isCaughtUp;
    this.#behindMs ??= timeline.nowMs;
    if (isCaughtUp) this.#checkCaughtUp(this.#behindMs);
    return () => void (this.#confirmedCount = Math.max(this.#confirmedCount, count));
  }

  /** A session asks a quorum when it begins, and about the named spaces again at each sweep. */
  #checkCaughtUp(behindMs: number): void {
    const { timeline } = this.#world;
    const { sweepMs, tickMs } = this.#options.limits;
    const sweptMs = Math.max(this.#openedMs, behindMs - sweepMs - 4 * tickMs);
    this.#behindMs = undefined;
    timeline.note('the feed has caught up');
    timeline.count('feed: caught up');
    for (const space of this.#spaces)
      this.audit.checkCaughtUp(this.sink, space, space === HOME ? this.#openedMs : sweptMs);
  }

  /**
   * The cluster has no record of a delivery that was not acknowledged. If it then loses the write, beyond what it promises,
   * it cannot take that delivery back (F135).
   */
  #isExcused(space: string, key: string): boolean {
    if (this.audit.isPromised(space)) return false;
    const places = [`${space} ${key}`, `${space} `];
    return !this.#world.doQuorumsOverlap || this.#world.ledgerOf(HOME).hasLostEvents
      ? places.some((place) => this.#deliveries.has(place))
      : places.some((place) => this.#unconfirmed.has(place));
  }

  #difference(): string | undefined {
    const { prefix = '' } = this.scope;
    this.#excusedKeys.clear();
    for (const space of this.#spaces) {
      const difference = this.audit.differenceIn(this.sink, space, prefix, (key) => {
        const isExcused = this.#isExcused(space, key);
        if (isExcused) this.#excusedKeys.add(`${space} ${key}`);
        return isExcused;
      });
      if (difference !== undefined) return difference;
    }
    return undefined;
  }

  /** Ends all faults, and checks the result. A consumer must be running, which `stop` ends. */
  async finish(stop: () => Promise<void>): Promise<void> {
    const world = this.#world;
    stopFaults(world);
    await settle(world, HOME);
    if (!(await world.until(() => this.isCaughtUp && this.#difference() === undefined, 30_000, 200)))
      failure('Diverged', this.#difference() ?? 'The feed does not catch up.');
    for (const leaf of world.leaves) {
      leaf.isOnline = false;
      leaf.detach();
    }
    await mustReach(world, () => this.#problemWhileIdle());
    for (let left = this.#excusedKeys.size; left > 0; left--) world.timeline.count(excuseOf('F135'));
    await stop();
    this.#isOver = true;
    await comeToRest(world);
  }

  #problemWhileIdle(): string | undefined {
    for (const { name, spaces, service } of this.#world.members) {
      // The scrub loads one space at a time.
      if (this.#options.spaces.filter((space) => spaces?.isLoaded(space)).length > 1)
        return `${name} keeps spaces loaded for an idle feed.`;
      const [status] = (service as FeedHost).feeds?.list() ?? [];
      if (status?.lagMs !== 0 || status.error !== null) return `${name} reports ${JSON.stringify(status)}.`;
    }
    return this.#difference();
  }
}
