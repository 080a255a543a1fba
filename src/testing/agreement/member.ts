/** A simulated member: the real state machine, driven as the node drives it, with a disk that can fail. */
import { Agreement } from '../../core/agreement/agreement.ts';
import type { AgreementEffect, AgreementMachine, Command, MachineOptions } from '../../core/agreement/contract.ts';
import type { AgreedRow, AgreementRequest, Answer, RowKind } from '../../core/protocol/agreement.ts';
import type { Now } from '../../core/protocol/terms.ts';
import { failure } from '../kit/failure.ts';
import type { Random } from '../kit/random.ts';
import { type Ledger, rowName } from './ledger.ts';
import type { Network } from './network.ts';
import type { Timeline } from '../kit/timeline.ts';
import { Computer } from './computer.ts';

/** The contents of a data directory. It is never changed, only replaced, so a copy costs nothing. */
export interface Disk {
  readonly stored: readonly Uint8Array[];
  readonly view: { readonly head: Uint8Array; readonly rows: readonly AgreedRow[] } | null;
}

export const EMPTY_DISK: Disk = { stored: [], view: null };

export interface Platform {
  readonly timeline: Timeline;
  readonly network: Network;
  readonly ledger: Ledger;
  readonly isWan: boolean;
  readonly limits: NonNullable<MachineOptions['limits']>;
}

export type CommandError = Extract<AgreementEffect, { type: 'commanded' }>['error'];
type Persist = Extract<AgreementEffect, { type: 'persist' }>;
/** Receives the effect that ends a call, or null if the process ends first. */
type Callback = (effect: AgreementEffect | null) => void;

const MESSAGE_BYTES_MAX = 60 * 1_024;

export class Member {
  readonly node: string;
  readonly computer: Computer;
  /** Null while the process is down. */
  machine: AgreementMachine | null = null;
  disk: Disk;
  /** The longest that an fsync takes. It takes at least half as long. */
  syncMs = 2;
  /** Called after the view has changed, and when the process ends. */
  readonly watchers = new Set<() => void>();
  readonly #platform: Platform;
  readonly #random: Random;
  readonly #calls = new Map<number, Callback>();
  #unsynced: Persist[] = [];
  #rows = new Map<string, AgreedRow>();
  #revision = 0;
  #tickMs = Infinity;
  #isFlushDue = false;

  constructor(node: string, disk: Disk, random: Random, platform: Platform) {
    this.node = node;
    this.disk = disk;
    this.#random = random;
    this.#platform = platform;
    this.computer = new Computer(platform.timeline, random.pick([0.95, 1, 1.05]));
  }

  /** The revision of the last view that the machine has reported or started with. */
  get viewRevision(): number {
    return this.#revision;
  }

  start(): void {
    if (this.machine !== null) return;
    this.machine = new Agreement({
      node: this.node,
      ...this.disk,
      isWan: this.#platform.isWan,
      random: () => this.#random.next(),
      randomBytes: (count) => this.#random.bytes(count),
      now: this.computer.now(),
      limits: this.#platform.limits,
    });
    this.#rows = new Map(this.disk.view?.rows.map((row) => [rowName(row), row]));
    this.#revision = this.machine.revision;
    this.drive(() => {});
  }

  /** Ends the process. A power cut loses every write that was not synced, and tells no peer. */
  stop(isPowerCut: boolean): void {
    if (this.machine === null) return;
    const { counts } = this.machine.status();
    for (const name of ['elections', 'steps']) this.#platform.timeline.count(name, counts[name] ?? 0);
    const keptCount = isPowerCut ? 0 : this.#random.int(this.#unsynced.length + 1);
    for (const persist of this.#unsynced.slice(0, keptCount)) this.#write(persist);
    if (keptCount < this.#unsynced.length) this.#platform.timeline.count('unsynced writes lost');
    [this.machine, this.#unsynced, this.#tickMs, this.#isFlushDue] = [null, [], Infinity, false];
    this.#platform.network.ended(this, isPowerCut);
    const callbacks = [...this.#calls.values()];
    this.#calls.clear();
    for (const callback of callbacks) callback(null);
    for (const watcher of [...this.watchers]) watcher();
  }

  /** Calls the machine if it runs. Calls at the same moment share one `takeEffects`. */
  drive(call: (machine: AgreementMachine, now: Now) => void): void {
    const { machine } = this;
    if (machine === null) return;
    call(machine, this.computer.now());
    if (this.#isFlushDue) return;
    this.#isFlushDue = true;
    this.computer.run(0, () => this.machine === machine && this.#flush(machine));
  }

  submit(request: AgreementRequest, onAnswer: (answer: Answer) => void): void {
    if (this.machine === null) return onAnswer({ type: 'unavailable', reason: `${this.node} is down.` });
    const check = this.#platform.ledger.submitted(request);
    this.#call(
      (machine, ticket, now) => machine.submit(ticket, request, now),
      (effect) => {
        const answer: Answer = effect?.type === 'answer' ? effect.answer : { type: 'lost' };
        check(answer, this.node);
        onAnswer(answer);
      },
    );
  }

  /** Returns a function that cancels the wait. */
  wait(kind: RowKind, name: string, after: number, onWake: () => void): () => void {
    const ticket = this.#call((machine, ticket, now) => machine.wait(ticket, kind, name, after, now), onWake);
    return () => this.#calls.delete(ticket) && this.drive((machine) => machine.cancel(ticket));
  }

  command(command: Command): Promise<CommandError> {
    const { timeline } = this.#platform;
    timeline.note(`${this.node} is asked for ${JSON.stringify(command)}`);
    return new Promise((resolve) =>
      this.computer.run(0, () =>
        this.#call(
          (machine, ticket, now) => machine.command(ticket, command, now),
          (effect) => {
            const error = effect?.type === 'commanded' ? effect.error : { code: 'Down', message: 'It has stopped.' };
            timeline.note(`${this.node}: ${command.type} ${error === null ? 'succeeded' : `failed: ${error.message}`}`);
            timeline.count(`${command.type} ${error === null ? 'succeeded' : 'failed'}`);
            timeline.woke();
            resolve(error);
          },
        ),
      ),
    );
  }

  #call(begin: (machine: AgreementMachine, ticket: number, now: Now) => void, callback: Callback): number {
    const ticket = this.#platform.timeline.nextSequence();
    if (this.machine === null) callback(null);
    else this.#calls.set(ticket, callback);
    this.drive((machine, now) => begin(machine, ticket, now));
    return ticket;
  }

  #flush(machine: AgreementMachine): void {
    this.#isFlushDue = false;
    const now = this.computer.now();
    for (const effect of machine.takeEffects(now)) if (this.machine === machine) this.#carryOut(machine, effect);
    const tickMs = Math.max(machine.nextTickMs(), now.monoMs + 0.1);
    if (this.machine !== machine || tickMs >= this.#tickMs) return;
    this.#tickMs = tickMs;
    this.computer.at(tickMs, () => {
      if (this.machine !== machine || this.#tickMs !== tickMs) return;
      this.#tickMs = Infinity;
      this.drive((_, later) => {
        const peers = this.#platform.network.peersOf(this);
        machine.setPeerClocks(peers.map(({ computer }) => computer.now().wallMs - later.monoMs));
        machine.tick(later);
      });
    });
  }

  #carryOut(machine: AgreementMachine, effect: AgreementEffect): void {
    const { network, timeline } = this.#platform;
    switch (effect.type) {
      case 'send':
        if (effect.bytes.length > MESSAGE_BYTES_MAX)
          failure('MessageTooLarge', `${this.node} sent a message of ${effect.bytes.length} bytes.`);
        return network.send(effect.link, effect.bytes);
      case 'close':
        if (effect.code === 'Malformed') failure('Malformed', `${this.node} refused a message: ${effect.reason}`);
        timeline.note(`${this.node} closes a link: ${effect.reason}`);
        return network.close(effect.link);
      case 'persist':
        if (this.#unsynced.push(effect) === 1) this.#sync(machine);
        return;
      case 'view':
        return this.#viewed(machine, effect);
      case 'log':
        if ('leader' in effect.fields) timeline.count('new leaders seen');
        if (effect.level !== 'debug') timeline.note(`${this.node}: ${effect.message} ${JSON.stringify(effect.fields)}`);
        return;
      case 'answer':
      case 'wake':
      case 'commanded': {
        const callback = this.#calls.get(effect.ticket);
        this.#calls.delete(effect.ticket);
        return callback?.(effect);
      }
    }
  }

  #sync(machine: AgreementMachine): void {
    const count = this.#unsynced.length;
    this.computer.run((this.syncMs * (1 + this.#random.next())) / 2, () => {
      if (this.machine !== machine) return;
      const synced = this.#unsynced.splice(0, count);
      for (const persist of synced) this.#write(persist);
      if (this.#unsynced.length > 0) this.#sync(machine);
      this.drive((_, now) => machine.persisted((synced.at(-1) as Persist).number, now));
    });
  }

  #write({ bytes, isWhole }: Persist): void {
    this.disk = { ...this.disk, stored: [...(isWhole ? [] : this.disk.stored), bytes.slice()] };
  }

  #viewed(machine: AgreementMachine, { revision, head, changes }: Extract<AgreementEffect, { type: 'view' }>): void {
    if (revision < this.#revision && !this.#platform.ledger.hasIslands)
      failure('ViewWentBack', `The view of ${this.node} went from revision ${this.#revision} to ${revision}.`);
    this.#revision = revision;
    for (const change of changes) {
      if (change.row === null) this.#rows.delete(rowName(change));
      else this.#rows.set(rowName(change), change.row);
    }
    this.#platform.ledger.viewed(this.node, revision, this.#rows);
    // The store saves the view without an fsync, so a restart may find an older one.
    if (this.disk.view === null || this.#random.chance(0.7))
      this.disk = { ...this.disk, view: { head: head.slice(), rows: [...this.#rows.values()] } };
    if (this.machine === machine) for (const watcher of [...this.watchers]) watcher();
  }
}
