/**
 * Starts and stops the state machine of a member's spaces, feeds it the membership and the lanes, and lets callers wait
 * for it. member-spaces.ts builds the API on it.
 *
 * The machine's code is imported when spaces are enabled here, a peer speaks of them, or the Redis port needs its tunnels.
 * Other clusters pay nothing.
 *
 * A *lane* carries the messages of spaces on a link between two members (src/runtime/mesh/lanes.ts). The *settings* say
 * that spaces are enabled, and with how many copies. `copies` is null until this member has them.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { storeClosed } from '../../platform/storage/refusals.ts';
import type { SpacesWait } from './operator.ts';
import { type CopyCount, SPACES_BYTE } from '../../core/protocol/spaces.ts';
import type { LinkId, Now } from '../../core/protocol/terms.ts';
import type { Done } from '../../core/spaces/contract.ts';
import { WAS_RESTORED } from '../../core/spaces/keys.ts';
import type { Spaces } from '../../core/spaces/spaces.ts';
import { backoffMs } from '../../core/cluster/backoff.ts';
import { Lanes } from '../mesh/lanes.ts';
import { QUORUM_TIMEOUT_MS } from '../node/limits.ts';
import type { Node } from '../node/node.ts';
import { Waiters } from '../../platform/system/waiters.ts';
import type { Driver } from './driver.ts';
import type { NameWatch } from './name-watch.ts';
import { needsSpaces, Tunnels } from './tunnels.ts';
import type { MemberSpacesOptions, NodeCopy, SpacesRuntime } from './contract.ts';

/** Lane messages that may arrive while the runtime is imported. A peer sends 192 KiB before it needs an answer. */
const EARLY_BYTES_MAX = 16 * 1024 * 1024;
/** What each held message counts towards `EARLY_BYTES_MAX`, in addition to its length. */
const MESSAGE_BYTES = 100;
/** The default time for `enable` and for each read of a backup. */
export const SLOW_TIMEOUT_MS = 30_000;
/** A condition that is waited for is checked at intervals that double up to this. */
const POLL_MS_MAX = 50;

export class RunningSpaces {
  readonly lanes: Lanes;
  /** The loaded copies. */
  readonly loaded = new Set<NodeCopy>();
  readonly #options: MemberSpacesOptions;
  readonly #node: Node;
  readonly tunnels: Tunnels;
  /** Undefined until the machine has started. */
  driver: Driver | undefined;
  /** The open lanes and the suspects, for a machine that is created later. */
  readonly #peers = new Map<LinkId, string>();
  readonly #suspects = new Set<string>();
  readonly #early: (readonly [LinkId, Uint8Array])[] = [];
  #earlyBytes = 0;
  /** A member has said that spaces are enabled. Its link may close before the settings arrive. */
  #wasAnnounced = false;
  #hasMetRestored = false;
  #starting: Promise<Driver> | undefined;
  readonly watches = new Set<Pick<NameWatch, 'changed' | 'end'>>();
  readonly #calls = new Waiters<symbol, readonly [HearsayError | null, unknown]>();
  #stopping: Promise<void> | undefined;

  constructor(options: MemberSpacesOptions) {
    const { node, logger, runtime } = options;
    this.#options = options;
    this.#node = node;
    this.tunnels = new Tunnels(logger);
    this.lanes = new Lanes(node, SPACES_BYTE, {
      opened: (link, peer) => {
        this.#peers.set(link, peer);
        this.#wasAnnounced ||= !this.isInformed;
        this.#hasMetRestored ||= this.lanes.greetings().some((each) => each.hasRestoredSpaces);
        this.driver?.run((machine, at) => machine.opened(link, peer, at));
      },
      received: (link, bytes) => {
        if (this.driver === undefined) this.#hold(link, bytes);
        else this.driver.run((machine, at) => machine.received(link, bytes, at));
      },
      closed: (link) => {
        this.#peers.delete(link);
        this.driver?.run((machine, at) => machine.closed(link, at));
      },
    });
    if (runtime === undefined) return;
    this.driver = this.#newDriver(runtime);
    const { identity, engine } = node.subject();
    // A restore by an earlier release does not write `WAS_RESTORED`. So stored copies without settings count too.
    identity.hasRestoredSpaces =
      this.copies === null && (engine.store.get(WAS_RESTORED) !== undefined || this.driver.machine.local().stored > 0);
  }

  // ---------------------------------------------------------------- starting and stopping

  /** Keeps a message until the machine has started. */
  #hold(link: LinkId, bytes: Uint8Array): void {
    if (this.#stopping !== undefined) return;
    if (this.#earlyBytes > EARLY_BYTES_MAX)
      return this.lanes.close(link, 'TooSlow', 'Too many messages arrived before spaces had started.');
    this.#earlyBytes += bytes.length + MESSAGE_BYTES;
    if (this.#early.push([link, bytes]) > 1) return;
    this.start().catch((cause: unknown) => {
      if (this.#stopping !== undefined) return;
      this.#options.logger.error({ cause }, 'cannot start spaces on this member');
      this.lanes.stop();
    });
  }

  async start(): Promise<Driver> {
    return this.driver ?? (this.#starting ??= this.#options.importRuntime().then((runtime) => this.#begin(runtime)));
  }

  #begin(runtime: SpacesRuntime): Driver {
    this.checkOpen();
    const driver = (this.driver = this.#newDriver(runtime));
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
        this.checkOpen();
        const copy: NodeCopy = runtime.newCopy(parts, driver, () => this.loaded.delete(copy));
        this.loaded.add(copy);
        return copy;
      },
      changed: (name, isDeleted) => {
        for (const watch of this.watches) watch.changed(name, isDeleted);
      },
      enabled: () => this.#enabled(),
    });
    driver.machine.onTunnel = (channel, header) => this.tunnels.accept(channel, header);
    driver.machine.needsSpaces = needsSpaces;
    return driver;
  }

  /** The holder lists name this cluster's members, so from now on this node keeps its cluster id. */
  #enabled(): void {
    const { identity } = this.#node.subject();
    identity.hasSpaces = true;
    identity.hasRestoredSpaces = false;
    if (identity.cluster === null) this.#node.keepAll(() => identity.introduce(true));
    this.#options.enabled();
  }

  membersChanged(): void {
    if (this.driver === undefined) return;
    const members = this.#node.members().filter(({ role }) => role === 'member');
    this.driver.run((machine, at) => machine.setMembers(this.#node.id, members, at));
    for (const copy of this.loaded) copy.revocationsChanged();
  }

  suspected(peer: string, isSuspected: boolean): void {
    if (isSuspected) this.#suspects.add(peer);
    else this.#suspects.delete(peer);
    this.driver?.run((machine, at) => machine.setSuspected(peer, isSuspected, at));
  }

  /** Call as soon as the store closes or fails. Resolves when the spaces' pending writes are durable. Idempotent. */
  stop(): Promise<void> {
    // A failure while closing must end the copies too.
    if (this.#node.failure !== undefined) void this.driver?.end(this.#node.failure);
    return (this.#stopping ??= this.#stop());
  }

  async #stop(): Promise<void> {
    const { failure } = this.#node;
    for (const watch of this.watches) watch.end(failure);
    this.#calls.rejectAll(failure ?? storeClosed());
    if (this.driver === undefined) return;
    await Promise.all(Array.from(this.loaded, (copy) => copy.close()));
    void this.driver.commit();
    await this.driver.end(this.#node.failure ?? storeClosed());
  }

  checkOpen(): void {
    if (this.#node.state !== 'open') throw this.#node.failure ?? storeClosed();
  }

  /** Throws `SpacesOff`, `NotReady`, `StorageClosed`, or the store's failure. */
  on(): Driver {
    this.checkOpen();
    if (this.#maySettingsBePending) throw new HearsayError('NotReady', SETTINGS_PENDING);
    this.driver?.machine.checkOn();
    if (this.driver !== undefined) return this.driver;
    throw new HearsayError('SpacesOff', 'Spaces are not enabled in this cluster. Run "hearsay spaces enable" once.');
  }

  /** Like `on`, but first waits until this member knows whether spaces are enabled. */
  async whenOn({ timeoutMs = QUORUM_TIMEOUT_MS, signal }: SpacesWait): Promise<Driver> {
    signal?.throwIfAborted();
    if (this.#maySettingsBePending) await this.until(() => !this.#maySettingsBePending, { timeoutMs, signal });
    return this.on();
  }

  /** Whether spaces may be enabled although this member has no settings: it is joining, or was told of them. */
  get #maySettingsBePending(): boolean {
    if (this.copies !== null) return false;
    const { identity } = this.#node.subject();
    const isJoining =
      this.#node.quorum.memberCount === null || (identity.isKnown && identity.self.status === 'joining');
    return isJoining || this.#wasAnnounced || !this.isInformed;
  }

  /** False while a connected member has said in its hello that spaces are enabled, and the settings have not arrived. */
  get isInformed(): boolean {
    return this.copies !== null || !this.lanes.greetings().some(({ hasSpaces }) => hasSpaces);
  }

  /** While spaces are off: whether this member or one that it has met was restored from a backup with spaces. */
  get areRestored(): boolean {
    return this.#hasMetRestored || this.#node.subject().identity.hasRestoredSpaces;
  }

  get copies(): CopyCount | null {
    return this.driver?.machine.copies ?? null;
  }

  get isStopped(): boolean {
    return this.#stopping !== undefined;
  }

  /** Whether a member is connected and supports spaces. */
  isConnected(node: string): boolean {
    for (const peer of this.#peers.values()) if (peer === node) return true;
    return false;
  }

  /** The connected members that support spaces. Suspected ones come last. */
  peers(): string[] {
    return [...new Set(this.#peers.values())].sort((a, b) => Number(this.isSuspected(a)) - Number(this.isSuspected(b)));
  }

  isSuspected(node: string): boolean {
    return this.#suspects.has(node);
  }

  // ---------------------------------------------------------------- waiting

  /** Resolves with false on timeout. Throws the signal's reason, or the error with which the store ends. */
  async until(holds: () => boolean, { timeoutMs = Infinity, signal }: SpacesWait): Promise<boolean> {
    const endMs = performance.now() + timeoutMs;
    for (let polls = 0; ; polls++) {
      signal?.throwIfAborted();
      this.checkOpen();
      if (holds()) return true;
      const leftMs = endMs - performance.now();
      if (leftMs <= 0) return false;
      await sleep(Math.min(backoffMs(polls, 1, POLL_MS_MAX), Math.ceil(leftMs)));
    }
  }

  /** Starts an operation of the machine, which ends it by itself in time, and resolves with its result. */
  async ask<Result>(
    driver: Driver,
    start: (machine: Spaces, at: Now, done: Done<Result>) => void,
    signal?: AbortSignal,
  ): Promise<Result> {
    this.checkOpen();
    const key = Symbol('call');
    const answer = this.#calls.wait(key, { signal });
    // The machine's timer does not keep the process alive, but a waiting caller must.
    const stay = setInterval(() => {}, SLOW_TIMEOUT_MS);
    driver.run((machine, at) => start(machine, at, (error, result) => this.#calls.resolve(key, [error, result])));
    const [error, result] = await answer.finally(() => clearInterval(stay));
    if (error !== null) throw error;
    return result as Result;
  }
}

const SETTINGS_PENDING =
  'This member has not learned from its cluster yet whether spaces are enabled. Retry, or check status().peers.';
