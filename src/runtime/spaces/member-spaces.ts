/**
 * A member's spaces, as the store, the HTTP API and the servers for leaves use them. running-spaces.ts runs them.
 *
 * The *machine* is the state machine `Spaces` (src/core/spaces/spaces.ts), which driver.ts runs. A *pin* keeps a space
 * loaded. `#pin` also takes *room* for it: one of the limited number of open spaces, which users share
 * (open-spaces.ts).
 */
import { setMaxListeners } from 'node:events';
import type { Clock } from '../../../crdts/causality/clock.ts';
import { PATHS_END } from '../../../crdts/engine/engine.ts';
import { HearsayError, hasCode } from '../../../crdts/errors/error.ts';
import { userOf } from '../../core/cluster/fair-share.ts';
import type { Grant, Proven } from '../../core/cluster/grants.ts';
import { isCurrent } from '../../core/cluster/membership.ts';
import { checkSpaceName, SPACE_NAME_BYTES_MAX, spaceDeleted } from '../../core/cluster/space-name.ts';
import type {
  ListSpacesOptions,
  OpenSpaceOptions,
  Placement,
  SpaceChange,
  SpacesOperator,
  SpacesWait,
} from './operator.ts';
import type { Finding } from '../../core/inspect/verify.ts';
import { COPIES_MAX, type CopyCount } from '../../core/protocol/spaces.ts';
import type { Now } from '../../core/protocol/terms.ts';
import type { Channel, Done } from '../../core/spaces/contract.ts';
import type { Quorums } from '../../core/spaces/holder-list.ts';
import type { NamesPage } from '../../core/spaces/operations.ts';
import type { BorrowedCopy } from '../../core/spaces/quorum-reads.ts';
import type { SlotReport } from '../../core/spaces/report.ts';
import type { Spaces } from '../../core/spaces/spaces.ts';
import { isUser } from '../../platform/auth/issuer.ts';
import type { Connection } from '../../platform/transport/contract.ts';
import {
  check,
  checkInteger,
  checkOptions,
  checkSignal,
  checkWait,
  isCount,
  isText,
} from '../../platform/system/checks.ts';
import { QUORUM_TIMEOUT_MS } from '../node/limits.ts';
import { type Node, now } from '../node/node.ts';
import type { Replication } from '../node/write.ts';
import type { Driver } from './driver.ts';
import { LoadTurns } from './load-turns.ts';
import { NameWatch } from './name-watch.ts';
import { OpenSpaces, type SpaceUser } from './open-spaces.ts';
import { type AcceptTunnel, headerOf, type TunnelKind } from './tunnels.ts';
import type { AttachedLeaf, ClusterSource, MemberSpacesOptions, NodeCopy, SpaceRoute } from './contract.ts';
import type { ReauthorizeOptions } from './rights/authorize.ts';
import { SpaceRights } from './rights/space-rights.ts';
import { RunningSpaces, SLOW_TIMEOUT_MS } from './running-spaces.ts';

/** The pause before `enable` asks the members again. */
const ENABLE_RETRY_MS = 100;

type PinOptions = SpacesWait & { readonly user?: SpaceUser | undefined };

export class MemberSpaces<Handle = unknown> implements SpacesOperator {
  readonly running: RunningSpaces;
  readonly rights: SpaceRights;
  /** Whether this member is handing over its spaces in order to leave. */
  isLeaving = false;
  readonly #options: MemberSpacesOptions;
  readonly #node: Node;
  readonly #open: OpenSpaces;
  readonly #loads = new LoadTurns();

  constructor(options: MemberSpacesOptions<Handle>) {
    this.#options = options;
    this.#node = options.node;
    this.#open = new OpenSpaces(options.limits.loadedMax);
    this.running = new RunningSpaces(options);
    this.rights = new SpaceRights(options.node, options.logger, options.rights);
  }

  // ---------------------------------------------------------------- the cluster's spaces

  get copies(): CopyCount | null {
    return this.running.copies;
  }

  async enable(options: SpacesWait & { readonly copies?: CopyCount | undefined } = {}): Promise<void> {
    checkCall(options, ['copies']);
    const { copies = 'all', timeoutMs = SLOW_TIMEOUT_MS, signal } = options;
    checkCopies(copies);
    const endMs = performance.now() + timeoutMs;
    const leftMs = (): number => endMs - performance.now();
    if (!(await this.running.until(() => this.#isMember, { timeoutMs, signal }))) {
      const text = 'Cannot enable spaces. This node has not reached its cluster yet. Check status().peers.';
      throw new HearsayError('SpacesRefused', text);
    }
    await this.#othersMet({ timeoutMs: leftMs(), signal });
    const wasOn = this.copies !== null;
    if (!wasOn) this.#node.disk.checkRoom();
    if (!this.#node.subject().identity.isKnown) this.#node.change((replica, at) => replica.admin.register(at));
    const driver = await this.running.start();
    this.running.membersChanged();
    for (;;) {
      try {
        await this.running.ask<void>(driver, (machine, at, done) => machine.enable(copies, at, done), signal);
        break;
      } catch (error) {
        // A busy member answers late, and two members that have dialled each other close one of their links.
        if ((error as HearsayError).facts?.['isUnanswered'] !== true || leftMs() <= 0) throw error;
      }
      await this.running.until(() => this.copies !== null, { timeoutMs: Math.min(leftMs(), ENABLE_RETRY_MS), signal });
      await this.#othersMet({ timeoutMs: leftMs(), signal });
    }
    // The slots are empty, so they reach their owners quickly. Until then quorums would count fewer holders.
    if (!wasOn) await this.running.until(() => this.#isSettled(), { timeoutMs: leftMs(), signal });
  }

  /** Waits until all members are connected, or the time is up. Throws `SpacesRefused` if one cannot have spaces. */
  async #othersMet(wait: SpacesWait): Promise<void> {
    const othersThatAre = (reach: 'stopped' | 'absent'): string[] =>
      this.copies === null ? this.#others().filter((node) => this.running.lanes.reachOf(node) === reach) : [];
    const unable = (): string[] => othersThatAre('stopped');
    await this.running.until(() => unable().length > 0 || othersThatAre('absent').length === 0, wait);
    const missing = unable();
    if (missing.length === 0) return;
    const text = 'Cannot enable spaces. Some members have failed to start spaces. Restart them.';
    throw new HearsayError('SpacesRefused', text, { missing });
  }

  async setCopies(copies: CopyCount, options: SpacesWait = {}): Promise<void> {
    checkCall(options);
    checkCopies(copies);
    const { timeoutMs = QUORUM_TIMEOUT_MS, signal } = options;
    const driver = await this.running.whenOn(options);
    this.#node.disk.checkRoom();
    this.#node.checkGuards();
    await this.running.ask<void>(driver, (machine, at, done) => machine.setCopies(copies, at, done), signal);
    const isKnown = await this.running.until(() => driver.machine.isChangeKnown, { timeoutMs, signal });
    if (this.copies !== copies) {
      const text = `Cannot change the number of copies. Another member has set it to ${this.copies} at the same time.`;
      throw new HearsayError('SpacesRefused', text, { copies: this.copies });
    }
    if (isKnown) return;
    const text = `Some members did not confirm the number of copies in ${timeoutMs} ms. It is stored here and will replicate.`;
    throw new HearsayError('Timeout', text, { timeoutMs });
  }

  /** Whether this node knows the other members, and whether spaces are enabled. */
  get #isMember(): boolean {
    const { id, quorum } = this.#node;
    const isUp = this.#node.members().some(({ node, status }) => node === id && status === 'up');
    // A standalone store that was never written to has no entry yet.
    const isNew = !this.#node.subject().identity.isKnown;
    return (isUp || isNew) && quorum.memberCount !== null && this.running.isInformed;
  }

  #others(): string[] {
    const members = this.#node.members().filter((member) => member.role === 'member' && isCurrent(member));
    return members.map(({ node }) => node).filter((node) => node !== this.#node.id);
  }

  async list(options: ListSpacesOptions = {}): Promise<NamesPage> {
    checkOptions(options, ['prefix', 'after', 'limit']);
    const { prefix = '', after = '', limit = 1_000 } = options;
    checkPart('prefix', prefix);
    checkPart('after', after);
    checkInteger('limit', limit, 1, 10_000);
    const driver = await this.running.whenOn({});
    const names: string[] = [];
    let next: string | null = after;
    while (next !== null && names.length < limit) {
      const from: string = next;
      const page: NamesPage = await this.running.ask(driver, (machine, at, done) =>
        machine.list(prefix, from, at, done),
      );
      names.push(...page.names);
      next = page.next;
    }
    return names.length > limit ? { names: names.slice(0, limit), next: names[limit - 1] as string } : { names, next };
  }

  watch(
    options: { readonly prefix?: string | undefined; readonly signal?: AbortSignal | undefined } = {},
    isVisible: (name: string) => boolean = () => true,
  ): AsyncIterable<SpaceChange> {
    checkOptions(options, ['prefix', 'signal']);
    checkSignal(options.signal);
    const { prefix = '', signal } = options;
    checkPart('prefix', prefix);
    this.running.on();
    const abort = (): void => watch.end();
    const isWanted = (name: string): boolean => name.startsWith(prefix) && isVisible(name);
    const watch: NameWatch = new NameWatch(isWanted, () => {
      this.running.watches.delete(watch);
      signal?.removeEventListener('abort', abort);
    });
    this.running.watches.add(watch);
    signal?.addEventListener('abort', abort);
    if (signal?.aborted === true) abort();
    return watch;
  }

  async delete(name: string, options: SpacesWait = {}): Promise<{ readonly acknowledged: readonly string[] }> {
    checkCall(options);
    checkSpaceName(name);
    const { timeoutMs = QUORUM_TIMEOUT_MS, signal } = options;
    const driver = await this.running.whenOn(options);
    this.#node.disk.checkRoom();
    this.#node.checkGuards();
    const start = (machine: Spaces, at: Now, done: Done<readonly string[]>): void =>
      machine.delete(name, at.monoMs + timeoutMs, at, done);
    const acknowledged = await this.running.ask(driver, start, signal);
    void this.rights.announceDeletion(name);
    return { acknowledged };
  }

  async reauthorize(options: ReauthorizeOptions & SpacesWait = {}): Promise<Replication> {
    checkCall(options, ['user', 'space']);
    const { user, space, timeoutMs, signal } = options;
    check('user', user, user === undefined || isUser(user), 'a user id');
    if (space !== undefined) checkSpaceName(space);
    await this.running.whenOn(options);
    const { write, applied } = this.rights.reauthorize({ user, space });
    const receipt = await write;
    const linked = this.#others().filter((node) => this.running.isConnected(node) && !this.running.isSuspected(node));
    const copies = Math.min(1 + linked.length, this.#node.quorum.memberCount ?? 1);
    const replicated = receipt.replicated({ copies, timeoutMs, signal }).catch((error: unknown) => {
      if (!hasCode(error, ['QuorumNotReached'])) throw error;
      return error.facts as unknown as Replication;
    });
    const [{ acknowledged, missing }] = await Promise.all([replicated, applied()]);
    return { acknowledged, missing };
  }

  where(name: string): SlotReport {
    return this.running.on().machine.where(name);
  }

  placement(): Placement {
    const { machine } = this.running.on();
    return { ...machine.placement(), local: machine.local() };
  }

  async settled(options: SpacesWait = {}): Promise<void> {
    checkCall(options);
    await this.running.whenOn(options);
    if (await this.running.until(() => this.#isSettled(), options)) return;
    const { moves, local } = this.placement();
    const { timeoutMs } = options;
    const text = `After ${timeoutMs} ms, ${moves.length} moves and ${local.guests} guest copies remain. placement() shows what they wait for.`;
    throw new HearsayError('Timeout', text, { timeoutMs, moves: moves.length, guests: local.guests });
  }

  #isSettled(): boolean {
    const { machine } = this.running.on();
    // A member that has just connected is about to become an owner.
    const joined = [this.#node.id, ...this.#others().filter((node) => this.running.lanes.reachOf(node) === 'open')];
    if (!joined.every((node) => machine.candidates.includes(node))) return false;
    const { fetching, guests } = machine.local();
    if (fetching > 0 || guests > this.#pinnedGuestCount()) return false;
    const { moves, unknownSlots } = machine.placement();
    return moves.length === 0 && unknownSlots === 0;
  }

  /** The stored guest copies that stay because handles use them. */
  #pinnedGuestCount(): number {
    const isGuest = (name: string): boolean => this.quorumsOf(name)?.listed.has(this.#node.id) === false;
    return [...this.#open.names()].filter((name) => isGuest(name) && this.has(name)).length;
  }

  // ---------------------------------------------------------------- one space

  /** The quorums of a space's holders, or null while they are unknown or changing. */
  quorumsOf(name: string): Quorums | null {
    return this.running.driver?.machine.quorumsOf(name) ?? null;
  }

  route(name: string): SpaceRoute {
    const { machine } = this.running.on();
    const serving = machine.where(name).holders.filter(({ state }) => state === 'ready' || state === 'draining');
    if (machine.rowOf(name)?.isDeleted === true) throw spaceDeleted(name);
    const nodes = serving.map(({ node }) => node);
    const rank = (node: string): number => Number(this.running.isSuspected(node));
    return {
      // A member that is leaving refuses writes.
      isHere:
        nodes.includes(this.#node.id) && !(this.isLeaving && nodes.some((node) => this.running.isConnected(node))),
      nodes: nodes.filter((node) => this.running.isConnected(node)).toSorted((a, b) => rank(a) - rank(b)),
    };
  }

  has(name: string): boolean {
    return this.running.driver?.machine.rowOf(name)?.isDeleted === false;
  }

  countCreation(name: string, grant: Grant): void {
    this.running.on().call((machine, at) => machine.countCreation(name, grant, at));
  }

  async open(name: string, options: OpenSpaceOptions = {}, user?: SpaceUser): Promise<Handle> {
    checkCall(options, ['sloppy']);
    const { sloppy = false } = options;
    check('sloppy', sloppy, typeof sloppy === 'boolean', 'true or false');
    return this.#pin(name, { ...options, user }, (copy, release) =>
      sloppy || copy.arrival.isOver ? copy.open(release, sloppy) : this.#openOnArrival(copy, release, options),
    );
  }

  /** Without `timeoutMs`, it waits for as long as data keeps arriving. */
  async #openOnArrival(copy: NodeCopy<Handle>, release: () => void, wait: SpacesWait): Promise<Handle> {
    const { arrival } = copy;
    const { timeoutMs = QUORUM_TIMEOUT_MS, signal } = wait;
    const isOver = (): boolean => {
      if (copy.failure !== undefined) throw copy.failure;
      return arrival.isOver;
    };
    try {
      for (let before = arrival.progress; ; before = arrival.progress) {
        if ((await this.running.until(isOver, { timeoutMs, signal })) || arrival.isReadable) break;
        if (wait.timeoutMs !== undefined || arrival.progress === before) break;
      }
      return copy.open(release);
    } catch (error) {
      release();
      throw error;
    }
  }

  /**
   * Syncs a leaf with a space, which stays loaded until the connection ends. Rejects like `open`, or with
   * `TooManySpaces`, or with `HoldersChanged` unless this member is a serving holder; the caller must then close the
   * connection. The connection's callbacks are set only when this resolves.
   */
  attachLeaf(name: string, connection: Connection, proven: Proven | undefined): Promise<AttachedLeaf> {
    const grant = proven?.grant;
    const revoke = ({ message }: Error): void => connection.close('Overloaded', message);
    return this.#pin(name, { user: { user: userOf(grant), revoke } }, (copy, release) => {
      if (!this.running.on().machine.isServing(name))
        throw new HearsayError('HoldersChanged', 'This member does not serve the space now. Connect again.');
      if (grant !== undefined) this.countCreation(name, grant);
      const attached = copy.attachLeaf(connection, proven);
      const { onClose } = connection;
      connection.onClose = (code, reason) => {
        onClose(code, reason);
        release();
      };
      return attached;
    });
  }

  /** See `NodeCopy.hasEvents`. Rejects like `open`. */
  hasEvents(name: string, events: Clock, options: PinOptions = {}): Promise<boolean> {
    return this.#using(name, options, (copy) => copy.hasEvents(events, options.signal));
  }

  /** Keeps a space loaded until the returned function is called. Rejects like `open`. */
  hold(name: string, options: SpacesWait = {}, user?: SpaceUser): Promise<() => void> {
    return this.#pin(name, { ...options, user }, (_, release) => release);
  }

  /** Loads a space, and calls `use` before anything else can happen to it. If `use` throws, the pin is released. */
  async #pin<Result>(
    name: string,
    options: PinOptions,
    use: (copy: NodeCopy<Handle>, release: () => void) => Result,
  ): Promise<Result> {
    checkSpaceName(name);
    const { timeoutMs = QUORUM_TIMEOUT_MS, signal, user } = options;
    const driver = await this.running.whenOn(options);
    if (user !== undefined && !driver.machine.isLoaded(name))
      await this.#loads.wait(user.user, name, { timeoutMs: SLOW_TIMEOUT_MS, signal });
    let result: Result | undefined;
    let refusal: unknown;
    // The room is kept between attempts. Otherwise the user who lost it could take it back before its space is unloaded.
    let leave: (() => void) | undefined;
    const attempt = (): boolean => {
      let unpin: (() => void) | undefined;
      try {
        leave ??= this.#open.enter(name, user);
        const pin = driver.call((machine, at) => machine.pin(name, at));
        unpin = () => {
          driver.machine.setNow(now());
          pin.release();
        };
        result = use(pin.running as NodeCopy<Handle>, () => {
          leave?.();
          unpin?.();
        });
        return true;
      } catch (error) {
        unpin?.();
        if (!hasCode(error, ['Overloaded'])) throw error;
        refusal = error;
        return false;
      }
    };
    try {
      if (await this.running.until(attempt, { timeoutMs, signal })) return result as Result;
      driver.machine.countOverload();
      throw refusal;
    } catch (error) {
      leave?.();
      throw error;
    }
  }

  tunnel(node: string, kind: TunnelKind, header: Uint8Array): Channel | undefined {
    const channel = this.running.isStopped
      ? undefined
      : this.running.driver?.machine.openTunnel(node, headerOf(kind, header));
    return channel && this.running.tunnels.guarded(channel);
  }

  onTunnel(kind: TunnelKind, accept: AcceptTunnel): void {
    this.running.tunnels.handlers.set(kind, accept);
  }

  // ---------------------------------------------------------------- backups and repair

  /** Resolves when everything that was written to a space is durable, so that a snapshot has it. */
  async flush(): Promise<void> {
    if (this.running.driver === undefined || this.#node.failure !== undefined) return;
    await Promise.all(Array.from(this.running.loaded, (copy) => copy.flush()));
    await this.running.driver.commit();
  }

  async *backup(options: SpacesWait = {}): AsyncGenerator<Uint8Array, void> {
    checkCall(options);
    const { timeoutMs = SLOW_TIMEOUT_MS } = options;
    // Many slots are read at once, and Node warns about more than ten listeners on the caller's signal.
    const signal = options.signal && AbortSignal.any([options.signal]);
    if (signal !== undefined) setMaxListeners(0, signal);
    const driver = await this.running.whenOn(options);
    await this.#node.disk.unlessFull(() => this.flush());
    const source: ClusterSource = {
      slotCount: driver.machine.placement().slots,
      snapshot: async () => {
        await this.#node.disk.unlessFull(() => Promise.all([driver.commit(), this.#node.flush()]));
        return driver.storage.snapshot();
      },
      refresh: () => this.#node.quorum.pull({ start: '', end: PATHS_END }, { copies: 'quorum', timeoutMs, signal }),
      unreachableSlots: () => driver.machine.unreachableSlots(),
      rows: (slot, after) =>
        this.running.ask(driver, (machine, at, done) => machine.readRows(slot, after, timeoutMs, at, done), signal),
      borrow: (name) => this.#borrow(driver, name, timeoutMs, signal),
    };
    yield* this.#options.backup(source, signal);
  }

  async #borrow(
    driver: Driver,
    name: string,
    timeoutMs: number,
    signal: AbortSignal | undefined,
  ): Promise<BorrowedCopy> {
    // A *loan* is a borrowed copy, which stays pinned until it is released (src/core/spaces/quorum-reads.ts). This wait
    // takes no signal, because a loan that nobody receives would never be released.
    const borrowed = await this.running.ask<BorrowedCopy>(driver, (machine, at, done) =>
      machine.borrow(name, timeoutMs, at, done),
    );
    const release = (): void =>
      driver.run((machine, at) => {
        machine.setNow(at);
        borrowed.release();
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
    this.running.checkOpen();
    (await this.running.start()).run((machine, at) => machine.repair(findings, at));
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

  async #using<Result>(name: string, wait: PinOptions, use: (copy: NodeCopy) => Promise<Result>): Promise<Result> {
    return await this.#pin(name, wait, (copy, release) => use(copy).finally(release));
  }

  // ---------------------------------------------------------------- leaving

  /**
   * ⚑ leave-spaces: hands over all slots and guest copies, and only then calls `leave` with the time that remains. If
   * either step fails, this member takes its slots back. Returns undefined if there is nothing to hand over.
   */
  leave(options: SpacesWait, leave: (options: SpacesWait) => Promise<void>): Promise<void> | undefined {
    // A member that learns of spaces while it is leaving is no candidate for placement, and so gets no slot.
    const driver = this.running.driver;
    if (driver === undefined || (this.copies === null && driver.machine.local().stored === 0)) return undefined;
    return this.#leave(driver, options, leave);
  }

  async #leave(
    driver: Driver,
    { timeoutMs = SLOW_TIMEOUT_MS, signal }: SpacesWait,
    leave: (options: SpacesWait) => Promise<void>,
  ): Promise<void> {
    this.running.checkOpen();
    if (this.isLeaving) throw leavingError();
    const endMs = performance.now() + timeoutMs;
    driver.call((machine, at) => machine.drain(true, at));
    for (const copy of this.running.loaded) void copy.flush();
    this.isLeaving = true;
    try {
      if (!(await this.running.until(() => driver.machine.isHandedOver, { timeoutMs, signal }))) {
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

/** Checks the options of a call that waits. */
function checkCall(options: SpacesWait, names: readonly string[] = []): void {
  checkOptions(options, [...names, 'timeoutMs', 'signal']);
  checkWait(options);
}

function checkCopies(copies: CopyCount): void {
  const isValid = copies === 'all' || isCount(copies, 1, COPIES_MAX);
  check('copies', copies, isValid, `'all' or an integer from 1 to ${COPIES_MAX}`);
}

/** Checks a whole name or its beginning. */
function checkPart(option: string, text: string): void {
  const isPart = isText(text) && Buffer.byteLength(text) <= SPACE_NAME_BYTES_MAX;
  check(option, text, isPart, `a string of at most ${SPACE_NAME_BYTES_MAX} bytes`);
}
