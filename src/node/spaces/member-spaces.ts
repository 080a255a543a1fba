/**
 * A member's spaces, as the store, the HTTP API and the servers for leaves use them. It turns the state machine's
 * callbacks into promises, and feeds it the membership and the lanes.
 *
 * The machine's code is imported when spaces are enabled here or a peer speaks of them, so a cluster without spaces pays
 * nothing.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { PATHS_END } from '../../../crdts/engine.ts';
import { HearsayError, hasCode } from '../../../crdts/error.ts';
import type { Grant, Proven } from '../../cluster/grants.ts';
import { isCurrent } from '../../cluster/membership.ts';
import { checkSpaceName, SPACE_NAME_BYTES_MAX, spaceDeleted } from '../../cluster/space-name.ts';
import type {
  ApiSpace,
  ApiSpaces,
  ListSpacesOptions,
  Placement,
  SpaceChange,
  SpaceRoute,
  SpacesWait,
  TunnelKind,
} from '../../http/api-spaces.ts';
import type { Finding } from '../../inspect/verify.ts';
import { COPIES_MAX, type CopyCount, SPACES_BYTE } from '../../protocol/spaces.ts';
import type { LinkId, Now } from '../../protocol/terms.ts';
import type { Channel, CopyParts, Done, RunningCopy, SpacesLimits } from '../../spaces/contract.ts';
import type { Quorums } from '../../spaces/holder-list.ts';
import type { NamesPage } from '../../spaces/operations.ts';
import type { Loan, QuorumRows } from '../../spaces/quorum-reads.ts';
import type { SlotReport } from '../../spaces/report.ts';
import type { Spaces } from '../../spaces/spaces.ts';
import type { Snapshot, Storage } from '../../storage/contract.ts';
import type { Connection } from '../../transport/contract.ts';
import { check, checkNames, isCount, isText } from '../checks.ts';
import { Lanes } from '../lanes.ts';
import { QUORUM_TIMEOUT_MS } from '../limits.ts';
import type { Logger } from '../logger.ts';
import { type Node, now } from '../node.ts';
import { Waiters } from '../waiters.ts';
import type { Driver, DriverOptions } from './driver.ts';
import { NameWatch } from './name-watch.ts';
import { type AcceptTunnel, headerOf, Tunnels } from './tunnels.ts';

/** A leaf's link, and the node of its space. There is no link if that node is closing. */
export interface AttachedLeaf {
  readonly node: Node;
  readonly link: LinkId | void;
}

/** A loaded copy with a `Node` of its own. */
export interface NodeCopy extends RunningCopy {
  /** Takes ownership of a leaf's connection. */
  attachLeaf(connection: Connection, proven: Proven | undefined): AttachedLeaf;
  /** Closes the links of leaves whose tokens are revoked. */
  revocationsChanged(): void;
  /** Lets open documents write their buffered changes, and waits until all writes are durable. Never rejects. */
  flush(): Promise<void>;
  /** Reads the whole space from a quorum. */
  refresh(wait: SpacesWait): Promise<unknown>;
  /** Fetches corrupt records from the other holders. Resolves with the reason if that is impossible. */
  repair(signal: AbortSignal | undefined): Promise<string | undefined>;
  /** Commits pending writes and refuses new ones. Never rejects. */
  close(): Promise<void>;
  /** Returns a new handle, which calls `release` when it is closed. */
  open(release: () => void): ApiSpace;
}

/** What a backup needs from a running member. The reads reject with `QuorumNotReached`. */
export interface ClusterSource {
  readonly slotCount: number;
  /** A snapshot with everything that the earlier calls have read. */
  snapshot(): Promise<Snapshot>;
  /** Reads the default space from a quorum. */
  refresh(): Promise<unknown>;
  unreachableSlots(): readonly number[];
  rows(slot: number, after: string): Promise<QuorumRows>;
  /** Reads a space from a quorum. Also rejects with `SpaceDeleted`. */
  borrow(name: string): Promise<Loan>;
}

/** The code that runs spaces. */
export interface SpacesRuntime {
  newDriver(options: DriverOptions): Driver;
  /** The copy must call `ended` when it has ended. */
  newCopy(parts: CopyParts, driver: Driver, ended: () => void): NodeCopy;
}

export interface MemberSpacesOptions {
  /** The node of the default space. */
  readonly node: Node;
  readonly storage: Storage;
  readonly logger: Logger;
  readonly limits: Partial<SpacesLimits>;
  readonly backup: (source: ClusterSource, signal: AbortSignal | undefined) => AsyncGenerator<Uint8Array, void>;
  /** Given if the store has spaces. They then start at once. */
  readonly runtime: SpacesRuntime | undefined;
  readonly importRuntime: () => Promise<SpacesRuntime>;
  /** Called once spaces are enabled. */
  readonly enabled: () => void;
}

const LANE = { byte: SPACES_BYTE, flag: 'readsSpaces' } as const;
/** Lane messages that may arrive while the runtime is imported. A peer sends 192 KiB before it needs an answer. */
const EARLY_BYTES_MAX = 16 * 1024 * 1024;
const MESSAGE_BYTES = 100;
/** The default time for `enable` and `leave`. */
const SLOW_TIMEOUT_MS = 30_000;
/** A condition that is waited for is checked at intervals that double up to this. */
const POLL_MS_MAX = 50;

export class MemberSpaces implements ApiSpaces {
  readonly lanes: Lanes;
  /** The loaded copies. */
  readonly loaded = new Set<NodeCopy>();
  /** Whether this member is handing over its spaces in order to leave. */
  isLeaving = false;
  readonly #options: MemberSpacesOptions;
  readonly #node: Node;
  readonly #tunnels: Tunnels;
  #driver: Driver | undefined;
  /** The open lanes and the suspects, for a machine that is created later. */
  readonly #peers = new Map<LinkId, string>();
  readonly #suspects = new Set<string>();
  readonly #early: (readonly [LinkId, Uint8Array])[] = [];
  #earlyBytes = 0;
  #starting: Promise<Driver> | undefined;
  readonly #watches = new Set<NameWatch>();
  readonly #calls = new Waiters<symbol, readonly [HearsayError | null, unknown]>();
  #stopping: Promise<void> | undefined;

  constructor(options: MemberSpacesOptions) {
    const { node, logger, runtime } = options;
    this.#options = options;
    this.#node = node;
    this.#tunnels = new Tunnels(logger);
    this.lanes = new Lanes(node, LANE, {
      opened: (link, peer) => {
        this.#peers.set(link, peer);
        this.#driver?.run((machine, at) => machine.opened(link, peer, at));
      },
      received: (link, bytes) => {
        if (this.#driver === undefined) this.#hold(link, bytes);
        else this.#driver.run((machine, at) => machine.received(link, bytes, at));
      },
      closed: (link) => {
        this.#peers.delete(link);
        this.#driver?.run((machine, at) => machine.closed(link, at));
      },
    });
    if (runtime !== undefined) this.#driver = this.#newDriver(runtime);
  }

  // ---------------------------------------------------------------- starting and stopping

  /** Keeps a message until the machine has started. */
  #hold(link: LinkId, bytes: Uint8Array): void {
    if (this.#stopping !== undefined) return;
    if (this.#earlyBytes > EARLY_BYTES_MAX)
      return this.lanes.close(link, 'TooSlow', 'Too many messages arrived before spaces had started.');
    this.#earlyBytes += bytes.length + MESSAGE_BYTES;
    if (this.#early.push([link, bytes]) > 1) return;
    this.#start().catch((cause: unknown) => {
      if (this.#stopping !== undefined) return;
      this.#options.logger.error({ cause }, 'cannot start spaces on this member');
      this.lanes.stop();
    });
  }

  async #start(): Promise<Driver> {
    return this.#driver ?? (this.#starting ??= this.#options.importRuntime().then((runtime) => this.#begin(runtime)));
  }

  #begin(runtime: SpacesRuntime): Driver {
    this.#checkOpen();
    const driver = (this.#driver = this.#newDriver(runtime));
    this.membersChanged();
    for (const peer of this.#suspects) this.suspected(peer, true);
    for (const [link, peer] of this.#peers) driver.run((machine, at) => machine.opened(link, peer, at));
    for (const [link, bytes] of this.#early.splice(0)) driver.run((machine, at) => machine.received(link, bytes, at));
    return driver;
  }

  #newDriver(runtime: SpacesRuntime): Driver {
    const driver: Driver = runtime.newDriver({
      ...this.#options,
      lanes: this.lanes,
      load: (parts) => {
        this.#checkOpen();
        const copy: NodeCopy = runtime.newCopy(parts, driver, () => this.loaded.delete(copy));
        this.loaded.add(copy);
        return copy;
      },
      changed: (name, isDeleted) => {
        for (const watch of this.#watches) watch.changed(name, isDeleted);
      },
      enabled: () => this.#enabled(),
    });
    driver.machine.onTunnel = (channel, header) => this.#tunnels.accept(channel, header);
    return driver;
  }

  /** The holder lists name this cluster's members, so from now on this node keeps its cluster id. */
  #enabled(): void {
    const { identity } = this.#node.subject();
    identity.hasSpaces = true;
    if (identity.cluster === null) this.#node.keepAll(() => identity.introduce(true));
    this.#options.enabled();
  }

  membersChanged(): void {
    if (this.#driver === undefined) return;
    const members = this.#node.members().filter(({ role }) => role === 'member');
    this.#driver.run((machine, at) => machine.setMembers(this.#node.id, members, at));
    for (const copy of this.loaded) copy.revocationsChanged();
  }

  suspected(peer: string, isSuspected: boolean): void {
    if (isSuspected) this.#suspects.add(peer);
    else this.#suspects.delete(peer);
    this.#driver?.run((machine, at) => machine.setSuspected(peer, isSuspected, at));
  }

  /** Call as soon as the store closes or fails. Resolves when the spaces' pending writes are durable. Idempotent. */
  stop(): Promise<void> {
    // A failure while closing must end the copies too.
    if (this.#node.failure !== undefined) void this.#driver?.end(this.#node.failure);
    return (this.#stopping ??= this.#stop());
  }

  async #stop(): Promise<void> {
    const { failure } = this.#node;
    for (const watch of this.#watches) watch.end(failure);
    this.#calls.rejectAll(failure ?? closedError());
    if (this.#driver === undefined) return;
    await Promise.all(Array.from(this.loaded, (copy) => copy.close()));
    void this.#driver.commit();
    await this.#driver.end(this.#node.failure ?? closedError());
  }

  #checkOpen(): void {
    if (this.#node.state !== 'open') throw this.#node.failure ?? closedError();
  }

  /** Throws `SpacesOff`, `StorageClosed`, or the store's failure. */
  #on(): Driver {
    this.#checkOpen();
    this.#driver?.machine.checkOn();
    if (this.#driver !== undefined) return this.#driver;
    throw new HearsayError('SpacesOff', 'Spaces are not enabled in this cluster. Run "hearsay spaces enable" once.');
  }

  /** Like `#on`, but first waits for the settings if a connected member has announced them. */
  async #whenOn({ timeoutMs = QUORUM_TIMEOUT_MS, signal }: SpacesWait): Promise<Driver> {
    signal?.throwIfAborted();
    if (!this.isInformed) await this.#until(() => this.isInformed, { timeoutMs, signal });
    return this.#on();
  }

  /** False while a connected member has said in its hello that spaces are enabled, and the settings have not arrived. */
  get isInformed(): boolean {
    return this.copies !== null || !this.lanes.greetings().some(({ hasSpaces }) => hasSpaces);
  }

  // ---------------------------------------------------------------- waiting

  /** Resolves with false on timeout. Throws the signal's reason, or the error with which the store ends. */
  async #until(holds: () => boolean, { timeoutMs = Infinity, signal }: SpacesWait): Promise<boolean> {
    const endMs = performance.now() + timeoutMs;
    for (let pauseMs = 1; ; pauseMs = Math.min(2 * pauseMs, POLL_MS_MAX)) {
      signal?.throwIfAborted();
      this.#checkOpen();
      if (holds()) return true;
      const leftMs = endMs - performance.now();
      if (leftMs <= 0) return false;
      await sleep(Math.min(pauseMs, Math.ceil(leftMs)));
    }
  }

  /** Starts an operation of the machine, which ends it by itself in time, and resolves with its result. */
  async #ask<Result>(
    driver: Driver,
    start: (machine: Spaces, at: Now, done: Done<Result>) => void,
    signal?: AbortSignal,
  ): Promise<Result> {
    this.#checkOpen();
    const key = Symbol('call');
    const answer = this.#calls.wait(key, { signal });
    // The machine's timer does not keep the process alive, but a waiting caller must.
    const stay = setInterval(() => {}, SLOW_TIMEOUT_MS);
    driver.run((machine, at) => start(machine, at, (error, result) => this.#calls.resolve(key, [error, result])));
    const [error, result] = await answer.finally(() => clearInterval(stay));
    if (error !== null) throw error;
    return result as Result;
  }

  // ---------------------------------------------------------------- the cluster's spaces

  get copies(): CopyCount | null {
    return this.#driver?.machine.copies ?? null;
  }

  async enable(options: SpacesWait & { readonly copies?: CopyCount | undefined } = {}): Promise<void> {
    checkOptions(options, ['copies']);
    const { copies = 'all', timeoutMs = SLOW_TIMEOUT_MS, signal } = options;
    check(
      'copies',
      copies,
      copies === 'all' || isCount(copies, 1, COPIES_MAX),
      `'all' or an integer from 1 to ${COPIES_MAX}`,
    );
    const endMs = performance.now() + timeoutMs;
    const leftMs = (): number => endMs - performance.now();
    if (!(await this.#until(() => this.#isMember, { timeoutMs, signal }))) {
      const text = 'Cannot enable spaces. This node has not reached its cluster yet. Check status().peers.';
      throw new HearsayError('SpacesRefused', text);
    }
    const isMet = (): boolean =>
      this.copies !== null || this.#others().every((node) => this.lanes.reachOf(node) !== 'absent');
    await this.#until(isMet, { timeoutMs: Math.min(leftMs(), QUORUM_TIMEOUT_MS), signal });
    const wasOn = this.copies !== null;
    if (!this.#node.subject().identity.isKnown) this.#node.change((replica, at) => replica.admin.register(at));
    const driver = await this.#start();
    this.membersChanged();
    await this.#ask<void>(driver, (machine, at, done) => machine.enable(copies, at, done), signal);
    // The slots are empty, so they reach their owners quickly. Until then quorums would count fewer holders.
    if (!wasOn) await this.#until(() => this.#isSettled(), { timeoutMs: leftMs(), signal });
  }

  /** Whether this node knows the other members, and whether spaces are enabled. */
  get #isMember(): boolean {
    const { id, quorum } = this.#node;
    const isUp = this.#node.members().some(({ node, status }) => node === id && status === 'up');
    // A standalone store that was never written to has no entry yet.
    const isNew = !this.#node.subject().identity.isKnown;
    return (isUp || isNew) && quorum.memberCount !== null && this.isInformed;
  }

  #others(): string[] {
    const members = this.#node.members().filter((member) => member.role === 'member' && isCurrent(member));
    return members.map(({ node }) => node).filter((node) => node !== this.#node.id);
  }

  async list(options: ListSpacesOptions = {}): Promise<NamesPage> {
    checkOptions(options, ['prefix', 'after', 'limit'], []);
    const { prefix = '', after = '', limit = 1_000 } = options;
    checkPart('prefix', prefix);
    checkPart('after', after);
    check('limit', limit, isCount(limit, 1, 10_000), 'an integer from 1 to 10,000');
    const driver = await this.#whenOn({});
    const names: string[] = [];
    let next: string | null = after;
    while (next !== null && names.length < limit) {
      const from: string = next;
      const page: NamesPage = await this.#ask(driver, (machine, at, done) => machine.list(prefix, from, at, done));
      names.push(...page.names);
      next = page.next;
    }
    return names.length > limit ? { names: names.slice(0, limit), next: names[limit - 1] as string } : { names, next };
  }

  watch(
    options: { readonly prefix?: string | undefined; readonly signal?: AbortSignal | undefined } = {},
  ): AsyncIterable<SpaceChange> {
    checkOptions(options, ['prefix'], ['signal']);
    const { prefix = '', signal } = options;
    checkPart('prefix', prefix);
    this.#on();
    const abort = (): void => watch.end();
    const watch: NameWatch = new NameWatch(prefix, () => {
      this.#watches.delete(watch);
      signal?.removeEventListener('abort', abort);
    });
    this.#watches.add(watch);
    signal?.addEventListener('abort', abort);
    if (signal?.aborted === true) abort();
    return watch;
  }

  async delete(name: string, options: SpacesWait = {}): Promise<{ readonly acknowledged: readonly string[] }> {
    checkOptions(options);
    checkSpaceName(name);
    const { timeoutMs = QUORUM_TIMEOUT_MS, signal } = options;
    const driver = await this.#whenOn(options);
    this.#node.guard?.();
    const start = (machine: Spaces, at: Now, done: Done<readonly string[]>): void =>
      machine.delete(name, at.monoMs + timeoutMs, at, done);
    return { acknowledged: await this.#ask(driver, start, signal) };
  }

  where(name: string): SlotReport {
    return this.#on().machine.where(name);
  }

  placement(): Placement {
    const { machine } = this.#on();
    return { ...machine.placement(), local: machine.local() };
  }

  async settled(options: SpacesWait = {}): Promise<void> {
    checkOptions(options);
    await this.#whenOn(options);
    if (await this.#until(() => this.#isSettled(), options)) return;
    const { moves, local } = this.placement();
    const { timeoutMs } = options;
    const text = `After ${timeoutMs} ms, ${moves.length} moves and ${local.guests} guest copies remain. placement() shows what they wait for.`;
    throw new HearsayError('Timeout', text, { timeoutMs, moves: moves.length, guests: local.guests });
  }

  #isSettled(): boolean {
    const { machine } = this.#on();
    // A member that has just connected is about to become an owner.
    const joined = [this.#node.id, ...this.#others().filter((node) => this.lanes.reachOf(node) === 'open')];
    if (!joined.every((node) => machine.candidates.includes(node))) return false;
    const { fetching, guests } = machine.local();
    if (fetching > 0 || guests > this.#pinnedGuestCount()) return false;
    const { moves, unknownSlots } = machine.placement();
    return moves.length === 0 && unknownSlots === 0;
  }

  /** The stored guest copies that stay because handles use them. */
  #pinnedGuestCount(): number {
    const isGuest = (name: string): boolean => this.quorumsOf(name)?.listed.has(this.#node.id) === false;
    return [...this.#pins.keys()].filter((name) => isGuest(name) && this.has(name)).length;
  }

  // ---------------------------------------------------------------- one space

  /** The number of pins by name. */
  readonly #pins = new Map<string, number>();

  /** The quorums of a space's holders, or null while they are unknown or changing. */
  quorumsOf(name: string): Quorums | null {
    return this.#driver?.machine.quorumsOf(name) ?? null;
  }

  /** Whether a member is connected and supports spaces. */
  isConnected(node: string): boolean {
    for (const peer of this.#peers.values()) if (peer === node) return true;
    return false;
  }

  isSuspected(node: string): boolean {
    return this.#suspects.has(node);
  }

  route(name: string): SpaceRoute {
    const { machine } = this.#on();
    const serving = machine.where(name).holders.filter(({ state }) => state === 'ready' || state === 'draining');
    if (machine.rowOf(name)?.isDeleted === true) throw spaceDeleted(name);
    const nodes = serving.map(({ node }) => node);
    const rank = (node: string): number => Number(this.#suspects.has(node));
    return {
      // A member that is leaving refuses writes.
      isHere: nodes.includes(this.#node.id) && !(this.isLeaving && nodes.some((node) => this.isConnected(node))),
      nodes: nodes.filter((node) => this.isConnected(node)).toSorted((a, b) => rank(a) - rank(b)),
    };
  }

  has(name: string): boolean {
    return this.#driver?.machine.rowOf(name)?.isDeleted === false;
  }

  countCreation(name: string, grant: Grant): void {
    this.#on().call((machine, at) => machine.countCreation(name, grant, at));
  }

  async open(name: string, options: SpacesWait = {}): Promise<ApiSpace> {
    checkOptions(options);
    return this.#pin(name, options, (copy, release) => copy.open(release));
  }

  /**
   * Syncs a leaf with a space, which stays loaded until the connection ends. Rejects like `open`, or with
   * `HoldersChanged` unless this member is a serving holder; the caller must then close the connection. The connection's
   * callbacks are set only when this resolves.
   */
  attachLeaf(name: string, connection: Connection, proven: Proven | undefined): Promise<AttachedLeaf> {
    return this.#pin(name, {}, (copy, release) => {
      if (!this.#on().machine.isServing(name)) {
        release();
        throw new HearsayError('HoldersChanged', 'This member does not serve the space now. Connect again.');
      }
      const attached = copy.attachLeaf(connection, proven);
      const { onClose } = connection;
      connection.onClose = (code, reason) => {
        onClose(code, reason);
        release();
      };
      return attached;
    });
  }

  /** Loads a space, and calls `use` before anything else can happen to it. */
  async #pin<Result>(
    name: string,
    options: SpacesWait,
    use: (copy: NodeCopy, release: () => void) => Result,
  ): Promise<Result> {
    checkSpaceName(name);
    const { timeoutMs = QUORUM_TIMEOUT_MS, signal } = options;
    const driver = await this.#whenOn(options);
    let result: Result | undefined;
    let refusal: unknown;
    const attempt = (): boolean => {
      try {
        const pin = driver.call((machine, at) => machine.pin(name, at));
        this.#pins.set(name, (this.#pins.get(name) ?? 0) + 1);
        result = use(pin.running as NodeCopy, () => {
          const count = (this.#pins.get(name) ?? 0) - 1;
          if (count > 0) this.#pins.set(name, count);
          else this.#pins.delete(name);
          driver.machine.setNow(now());
          pin.release();
        });
        return true;
      } catch (error) {
        if (!hasCode(error, ['Overloaded'])) throw error;
        refusal = error;
        return false;
      }
    };
    if (await this.#until(attempt, { timeoutMs, signal })) return result as Result;
    throw refusal;
  }

  tunnel(node: string, kind: TunnelKind, header: Uint8Array): Channel | undefined {
    const channel = this.#stopping ? undefined : this.#driver?.machine.openTunnel(node, headerOf(kind, header));
    return channel && this.#tunnels.guarded(channel);
  }

  onTunnel(kind: TunnelKind, accept: AcceptTunnel): void {
    this.#tunnels.handlers.set(kind, accept);
  }

  // ---------------------------------------------------------------- backups and repair

  /** Resolves when everything that was written to a space is durable, so that a snapshot has it. */
  async flush(): Promise<void> {
    if (this.#driver === undefined || this.#node.failure !== undefined) return;
    await Promise.all(Array.from(this.loaded, (copy) => copy.flush()));
    await this.#driver.commit();
  }

  async *backup(options: SpacesWait = {}): AsyncGenerator<Uint8Array, void> {
    checkOptions(options);
    const { timeoutMs = SLOW_TIMEOUT_MS, signal } = options;
    const driver = await this.#whenOn(options);
    await this.flush();
    const source: ClusterSource = {
      slotCount: driver.machine.placement().slots,
      snapshot: async () => {
        await Promise.all([driver.commit(), this.#node.flush()]);
        return driver.storage.snapshot();
      },
      refresh: () => this.#node.quorum.pull({ start: '', end: PATHS_END }, { copies: 'quorum', timeoutMs, signal }),
      unreachableSlots: () => driver.machine.unreachableSlots(),
      rows: (slot, after) =>
        this.#ask(driver, (machine, at, done) => machine.readRows(slot, after, timeoutMs, at, done), signal),
      borrow: (name) => this.#borrow(driver, name, timeoutMs, signal),
    };
    yield* this.#options.backup(source, signal);
  }

  async #borrow(driver: Driver, name: string, timeoutMs: number, signal: AbortSignal | undefined): Promise<Loan> {
    // This wait takes no signal, because a loan that nobody receives would never be returned.
    const loan = await this.#ask<Loan>(driver, (machine, at, done) => machine.borrow(name, timeoutMs, at, done));
    const release = (): void =>
      driver.run((machine, at) => {
        machine.setNow(at);
        loan.release();
      });
    try {
      // The loan has the GC watermarks, but it may rest on channels that are older than the backup.
      await this.#using(name, { timeoutMs, signal }, (copy) => copy.refresh({ timeoutMs, signal }));
      return { release };
    } catch (error) {
      release();
      throw error;
    }
  }

  /** See `InspectorHost.repairSpaces`. */
  async repair(findings: readonly Finding[], signal: AbortSignal | undefined): Promise<string | null> {
    this.#checkOpen();
    (await this.#start()).run((machine, at) => machine.repair(findings, at));
    let notRepaired: string | null = null;
    for (const name of new Set(
      findings.flatMap(({ space, storageKey }) => (storageKey === undefined ? space : []) ?? []),
    )) {
      const reason = await this.#using(name, { signal }, (copy) => copy.repair(signal)).catch((error: unknown) => {
        if (error instanceof HearsayError && signal?.aborted !== true) return error.message;
        throw error;
      });
      if (reason !== undefined) notRepaired ??= `in the space ${JSON.stringify(name)}: ${reason}`;
    }
    return notRepaired;
  }

  async #using<Result>(name: string, wait: SpacesWait, use: (copy: NodeCopy) => Promise<Result>): Promise<Result> {
    return await this.#pin(name, wait, (copy, release) => use(copy).finally(release));
  }

  // ---------------------------------------------------------------- leaving

  /**
   * ⚑ leave-spaces: hands over all slots and guest copies, and only then calls `leave` with the time that remains. If
   * either step fails, this member takes its slots back. Returns undefined if there is nothing to hand over.
   */
  leave(options: SpacesWait, leave: (options: SpacesWait) => Promise<void>): Promise<void> | undefined {
    // A member that learns of spaces while it is leaving is no candidate, and so gets no slot.
    const driver = this.#driver;
    if (driver === undefined || (this.copies === null && driver.machine.local().stored === 0)) return undefined;
    return this.#leave(driver, options, leave);
  }

  async #leave(
    driver: Driver,
    { timeoutMs = SLOW_TIMEOUT_MS, signal }: SpacesWait,
    leave: (options: SpacesWait) => Promise<void>,
  ): Promise<void> {
    this.#checkOpen();
    if (this.isLeaving) throw leavingError();
    const endMs = performance.now() + timeoutMs;
    driver.call((machine, at) => machine.drain(true, at));
    for (const copy of this.loaded) void copy.flush();
    this.isLeaving = true;
    try {
      if (!(await this.#until(() => driver.machine.isHandedOver, { timeoutMs, signal }))) {
        const text = `Other members still lack some of this member's spaces after ${timeoutMs} ms. It stays a member. Allow more time, or check placement().`;
        throw new HearsayError('LeaveFailed', text, { timeoutMs });
      }
      await leave({ signal, timeoutMs: Math.max(1, Math.round(endMs - performance.now())) });
    } catch (error) {
      this.isLeaving = false;
      driver.run((machine, at) => machine.drain(false, at));
      throw error;
    }
  }
}

export const leavingError = (): HearsayError =>
  new HearsayError('Leaving', 'This node is leaving its cluster. Write to another node.');

const closedError = (): HearsayError => new HearsayError('StorageClosed', 'The store is closed. Open it again.');

function checkOptions(options: object, names: readonly string[] = [], waits = ['timeoutMs', 'signal']): void {
  check('options', options, typeof options === 'object' && options !== null, 'an object');
  checkNames(options, [...names, ...waits]);
  const { timeoutMs, signal } = options as SpacesWait;
  check(
    'timeoutMs',
    timeoutMs,
    timeoutMs === undefined || isCount(timeoutMs, 1, 2 ** 31 - 1),
    'an integer from 1 to 2^31-1',
  );
  check('signal', signal, signal === undefined || signal instanceof AbortSignal, 'an AbortSignal');
}

/** Checks a whole name or its beginning. */
function checkPart(option: string, text: string): void {
  const isPart = isText(text) && Buffer.byteLength(text) <= SPACE_NAME_BYTES_MAX;
  check(option, text, isPart, `a string of at most ${SPACE_NAME_BYTES_MAX} bytes`);
}
