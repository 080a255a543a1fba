/**
 * Reads a feed's result pages from the copies on this member, for a session here or on another member (tunnel.ts).
 *
 * Two rules keep a key from going back to an older state, whichever copies are read:
 *
 * - ⚑ feed-written: a page is returned only when a write quorum has the state that it shows.
 * - ⚑ feed-read: a copy first catches up with a read quorum, unless it is known to have all that was delivered.
 *
 * A state that a quorum of directories has reported meets both. It is read from the store, and no space is loaded.
 *
 * A *mark* says how far a space has been delivered, and its *witness* is a clock that covers all that was delivered
 * (src/core/feed/marks.ts). src/runtime/feed/finder.ts defines *directory*, *digest* and *sum*.
 */
import type { Clock } from '../../../crdts/causality/clock.ts';
import { Engine } from '../../../crdts/engine/engine.ts';
import { hasCode, HearsayError } from '../../../crdts/errors/error.ts';
import type { Mark } from '../../core/feed/marks.ts';
import { type Page, type PageRequest, readPage } from '../../core/feed/page.ts';
import type { BorrowedCopy } from '../../core/spaces/quorum-reads.ts';
import type { Row } from '../../core/spaces/rows.ts';
import { ClockBases } from '../../core/sync/clocks/clock-bases.ts';
import { ask, type FeedMember, type FeedReplica, sleep } from './member.ts';

type Wanted = Omit<PageRequest, 'recordsMax'>;

/** Its field names are sent to members of other releases (src/runtime/feed/tunnel.ts), so they must not change. */
export interface ReadRequest extends Wanted {
  readonly space: string;
  /** Whether a quorum may have more than the holder. An earlier session may even have delivered that. */
  readonly isUnsure: boolean;
  /** The digest that a quorum has reported in this session, or null. */
  readonly agreed: bigint | null;
}

/** Null if nothing is new. */
export type ReadResult = Page | 'deleted' | null;

export interface Holder {
  /** For each slot: its sum XOR the hash of its holder list, or null if this member does not count for a read of it. */
  sums(): Promise<readonly (bigint | null)[]>;
  /** Rejects with `HoldersChanged`, `QuorumNotReached`, `Overloaded`, `RecordDamaged` or `Unreachable`. */
  read(request: ReadRequest): Promise<ReadResult>;
}

/** How long a read waits for the rest of a batch that has arrived in parts, and how often it looks. */
const WHOLE_WAIT_MS = 2_000;
const WHOLE_POLL_MS = 5;

/** The causal context that each replica has waited for in vain. Its only holder may be gone. */
const abandoned = new WeakMap<Engine, Clock>();

export class LocalHolder implements Holder {
  readonly #member: FeedMember;

  constructor(member: FeedMember) {
    this.#member = member;
  }

  async sums(): Promise<(bigint | null)[]> {
    const slots = this.#member.spaces.look((machine) => machine.slotSums());
    return slots.map(({ sum, list }) => (sum === null ? null : sum ^ list));
  }

  async read(request: ReadRequest): Promise<ReadResult> {
    const { mark, isUnsure, agreed } = request;
    const row = this.#servedRow(request.space);
    if (row?.isDeleted === true) return 'deleted';
    if (!isUnsure && row?.digest === mark?.digest) return null;
    const stored = row?.digest === agreed ? this.#readStored(request, row) : undefined;
    if (stored !== undefined) return stored;
    try {
      return await this.#readLoaded(request);
    } catch (error) {
      if (hasCode(error, ['SpaceDeleted'])) return 'deleted';
      throw error;
    }
  }

  #servedRow(space: string): Row | undefined {
    return this.#member.spaces.look((machine) => {
      if (machine.isServing(space)) return machine.rowOf(space);
      throw new HearsayError('HoldersChanged', 'This member does not serve the space now.');
    });
  }

  /** Returns undefined if the session has delivered a later state since the quorum reported this one. */
  #readStored(request: ReadRequest, row: Row): Page | undefined {
    const { spaces, environment, limits } = this.#member;
    const engine = new Engine(spaces.look((machine) => machine.storeOf(row)));
    if (engine.hasCausalContext || !hasDelivered(engine, request.mark)) return undefined;
    const source = { engine, bases: new ClockBases(engine), digest: row.digest };
    return readPage(source, { ...request, recordsMax: limits.pageRecords }, environment.now().wallMs);
  }

  async #readLoaded(request: ReadRequest): Promise<ReadResult> {
    const { space, mark, isUnsure } = request;
    const { spaces, limits } = this.#member;
    const pin = spaces.call((machine, at) => machine.pin(space, at));
    const release = (held: BorrowedCopy): void => spaces.call((machine, at) => (machine.setNow(at), held.release()));
    try {
      const replica = spaces.replicaOf(pin.running);
      if (isUnsure || !hasDelivered(replica.engine, mark))
        release(await ask(spaces, (machine, at, done) => machine.borrow(space, limits.quorumMs, at, done)));
      if (mark === undefined && replica.engine.clock.isEmpty) return null;
      // ⚑ feed-lost: a read quorum lacks what a write quorum had, as after a restore. A walk would not undo it.
      const from = hasDelivered(replica.engine, mark) ? mark : undefined;
      return await this.#readReplica(replica, { ...request, mark: from }, () => this.#servedRow(space)?.digest ?? 0n);
    } finally {
      release(pin);
    }
  }

  /** Reads the default space. The session has read it from a quorum when it began. */
  async readDefault({ mark, ...rest }: Omit<Wanted, 'space'>): Promise<Page> {
    const { home } = this.#member;
    const isKept = mark === undefined || hasDelivered(home.engine, mark) || (await home.awaitClock(mark.witness));
    return this.#readReplica(home, { ...rest, space: null, mark: isKept ? mark : undefined }, () => 1n);
  }

  async #readReplica(replica: FeedReplica, wanted: Wanted, digest: () => bigint): Promise<Page> {
    const { environment, limits } = this.#member;
    const { engine, bases } = replica;
    const request = { ...wanted, recordsMax: limits.pageRecords };
    if (engine.hasCausalContext) await this.#awaitWholeBatches(engine);
    const page = await replica.batchClosed(() =>
      readPage({ engine, bases, digest: digest() }, request, environment.now().wallMs),
    );
    if (page.needsQuorum) await replica.replicated(page.mark.witness);
    return page;
  }

  /** A copy that is catching up may have only some fields of a row. The others are in its causal context. */
  async #awaitWholeBatches(engine: Engine): Promise<void> {
    const { environment } = this.#member;
    const lacked = engine.causalContext;
    if (abandoned.get(engine)?.contains(lacked) === true) return;
    const endMs = environment.now().monoMs + WHOLE_WAIT_MS;
    while (engine.hasCausalContext && !engine.clock.contains(lacked)) {
      if (environment.now().monoMs >= endMs) return void abandoned.set(engine, lacked);
      await sleep(environment, WHOLE_POLL_MS);
    }
  }
}

const hasDelivered = ({ clock }: Engine, mark: Mark | undefined): boolean =>
  mark === undefined || clock.contains(mark.witness);
