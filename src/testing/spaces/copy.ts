/** Runs the real replica of one space on a simulated machine, as src/runtime/spaces/ does on a real one. */
import { Handles } from '../../../crdts/handles/handles.ts';
import { keyRange, type Path } from '../../../crdts/encoding/path.ts';
import type { Proven } from '../../core/cluster/grants.ts';
import type { Effect, LinkId, Now, Outcome, RequestId, Role } from '../../core/protocol/terms.ts';
import type { Level } from '../../core/quorum/levels.ts';
import type { IsUnread } from '../../core/replica/contract.ts';
import { roleInPage } from '../../core/replica/leaf-role.ts';
import { roleInNode } from '../../core/replica/roles.ts';
import { Replica } from '../../core/replica/replica.ts';
import type { Channel, CopyParts, RunningCopy } from '../../core/spaces/contract.ts';
import { type SpaceHost, SpaceReplica, spaceOptions } from '../../core/spaces/space-replica.ts';
import type { Timeline } from '../kit/timeline.ts';
import { failure } from '../kit/failure.ts';
import { cheapHash } from '../kit/random.ts';
import type { History, Ledger, Write } from './ledger.ts';
import type { Machine } from './machine.ts';

export const CLUSTER = '00112233445566778899aabbccddeeff';
const PACE = { roundDelayMs: 40, checkMs: 2_000, sweepMs: 150 };

export interface CopyPlatform {
  readonly role: Role;
  readonly machine: Machine;
  readonly timeline: Timeline;
  readonly host: SpaceHost;
  readonly ledger: Ledger;
  readonly history: History;
  readonly isUnread?: IsUnread | undefined;
  /** Called before each call of the replica. */
  readonly entering: () => void;
  /** Runs `action` once the batch that was just passed to `CopyParts.commit` is stored. */
  readonly afterStored: (action: () => void) => void;
}

export type Operation = (handles: Handles<void>) => void;

export class SimulatedCopy implements RunningCopy {
  readonly replica: Replica;
  readonly parts: CopyParts;
  isEnded = false;
  /** Called with the paths that a batch has changed, or null if they are too many. */
  onBatch: (paths: readonly Path[] | null) => void = () => {};
  readonly #space: SpaceReplica;
  readonly #platform: CopyPlatform;
  readonly #channels = new Map<LinkId, Channel>();
  readonly #requests = new Map<RequestId, (outcome: Outcome) => void>();
  readonly #tickAt: (monoMs: number) => void;
  /** The writes of the open batch. */
  #writes: Write[] = [];
  #isClosing = false;
  #atBatchClose: (() => void)[] = [];

  constructor(parts: CopyParts, platform: CopyPlatform) {
    const { machine, role, host } = platform;
    this.parts = parts;
    this.#platform = platform;
    this.#tickAt = machine.timer(() => this.#drive((now) => this.replica.tick(now)));
    this.replica = new Replica({
      store: parts.store,
      hash: cheapHash,
      makeRole: role === 'leaf' ? roleInPage : roleInNode,
      random: () => machine.random.next(),
      randomBytes: (count) => machine.random.bytes(count),
      now: machine.now(),
      name: machine.name,
      role,
      cluster: CLUSTER,
      pace: PACE,
      isUnread: platform.isUnread,
      space: spaceOptions({
        name: parts.name,
        slot: parts.slot,
        actor: parts.actor,
        host,
        demand: (isSloppy) => parts.demand(isSloppy),
      }),
    });
    this.#space = new SpaceReplica(this.replica);
    this.#drive(() => {});
  }

  // ---------------------------------------------------------------- the loop

  #drive(call: (now: Now) => void): void {
    if (this.isEnded) return;
    const { machine, entering } = this.#platform;
    entering();
    call(machine.now());
    for (const effect of this.replica.takeEffects()) this.#carryOut(effect);
    this.#tickAt(this.replica.nextTickMs());
    if (!this.replica.isDirty || this.#isClosing) return;
    this.#isClosing = true;
    machine.after(machine.random.pick([0, 0, 1]), () => this.#drive((now) => this.#closeBatch(now)));
  }

  #closeBatch(now: Now): void {
    const { machine, ledger, history, afterStored } = this.#platform;
    const writes = this.#writes.splice(0);
    this.#isClosing = false;
    const batch = this.replica.closeBatch(now);
    const changed = this.replica.takeChanged();
    this.parts.commit(this.#space.summary());
    for (const write of writes) ledger.committed(write);
    history.observe(machine.name, this.replica.engine, ledger);
    afterStored(() => {
      for (const write of writes) write.promisedCount ||= 1;
      this.#drive((later) => this.replica.durable(batch, later));
    });
    this.onBatch(changed);
    for (const action of this.#atBatchClose.splice(0)) action();
  }

  #carryOut(effect: Effect): void {
    if (effect.type === 'send') this.#channels.get(effect.link)?.send(effect.bytes);
    else if (effect.type === 'close') {
      this.#platform.timeline.count(`replica closed: ${effect.code}`);
      this.#channels.get(effect.link)?.close(effect.code, effect.reason);
    } else if (effect.type === 'outcome') {
      const { outcome } = effect;
      this.#requests.get(outcome.request)?.(outcome);
      this.#requests.delete(outcome.request);
    } else if (effect.type === 'log' && effect.level === 'error')
      failure('Logged', `${this.#platform.machine.name}: ${effect.message} ${JSON.stringify(effect.fields)}`);
  }

  // ---------------------------------------------------------------- what `Spaces` calls

  attach(
    channel: Channel,
    { isDialer, isMuted }: { isDialer: boolean; isMuted: boolean },
    role: Role = 'member',
  ): void {
    const link = this.#platform.timeline.nextSequence();
    const proven: Proven = { node: channel.remote, role };
    this.#channels.set(link, channel);
    channel.onMessage = (bytes) => this.#drive((now) => this.replica.receive(link, bytes, now));
    channel.onClose = () => {
      this.#channels.delete(link);
      this.#drive((now) => this.replica.disconnect(link, now));
    };
    this.#drive((now) => {
      this.replica.connect(link, now, isDialer, proven);
      if (isMuted) this.#space.mute(link);
    });
  }

  holdersChanged(): void {
    this.#drive((now) => this.#space.holdersChanged(now));
  }

  hasCaughtUpWith(node: string): boolean {
    return this.#space.hasCaughtUpWith(node);
  }

  isContainedBy(node: string): boolean {
    return this.#space.isContainedBy(node);
  }

  get isDirty(): boolean {
    return this.replica.isDirty;
  }

  get isWaiting(): boolean {
    return this.#space.isWaiting;
  }

  scrub(): boolean {
    let isDone = true;
    this.#drive((now) => (isDone = this.#space.scrub(now)));
    return isDone;
  }

  end(): void {
    this.isEnded = true;
    for (const channel of this.#channels.values()) channel.close('Closing', 'The space was unloaded.');
  }

  // ---------------------------------------------------------------- what users call

  /** Returns the writes that the operation made. */
  write(operation: Operation): Write[] {
    const { machine, ledger, timeline } = this.#platform;
    const { engine } = this.replica;
    const first = this.#writes.length;
    const handles = new Handles<void>({
      entries: (path) => engine.read(path).entries,
      scan: () => [],
      nowMs: () => machine.now().wallMs,
      write: (edits) => {
        for (const edit of edits) {
          const before = engine.read(edit.path).entries;
          const [dot] = this.replica.write([edit], machine.now());
          if (dot === undefined) continue;
          const write = ledger.describe(dot, edit.path, before, engine.read(edit.path).entries, this.#writes);
          const path = JSON.stringify(edit.path).replaceAll(/\\u..../g, '');
          timeline.note(`${machine.name} ${write.isRemoval ? 'removes' : 'writes'} ${path}: ${write.label}`);
          this.#writes.push(write);
        }
      },
    });
    this.#drive(() => operation(handles));
    return this.#writes.slice(first);
  }

  awaitCopies(writes: Write[], level: Level, isSloppy: boolean, ms: number, done: (outcome: Outcome) => void): void {
    this.request((now) => this.replica.awaitCopies(writes, level, now.monoMs + ms, now, isSloppy), done);
  }

  read(level: Level, ms: number, done: (outcome: Outcome) => void): void {
    this.request((now) => this.replica.read(keyRange(''), level, now.monoMs + ms, now), done);
  }

  request(start: (now: Now) => RequestId, done: (outcome: Outcome) => void): void {
    this.#drive((now) => void this.#requests.set(start(now), done));
  }

  /** Calls the replica. The ledger learns nothing of what it writes. */
  run(call: (now: Now) => void): void {
    this.#drive(call);
  }

  /** Runs `read` when no batch is open, and `done` once what it read is stored. */
  whenBatchClosed(read: () => void, done: () => void): void {
    const action = (): void => {
      read();
      this.#platform.afterStored(done);
    };
    if (this.replica.isDirty) this.#atBatchClose.push(action);
    else action();
  }
}
