/**
 * A simulated client: the `Gateway` and the `Environment` below the real keys, locks and queues. It has a computer of
 * its own, and an unreliable connection to one member at a time.
 *
 * A *try* is one submission of a request, which the real code may repeat. src/runtime/coordination/gateway.ts describes
 * the two interfaces.
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { Coordinating } from '../../runtime/coordination/coordination.ts';
import type { Environment, Gateway } from '../../runtime/coordination/gateway.ts';
import type {
  AgreementRequest,
  Answer,
  Outcome,
  RowKind,
  RowRange,
  ViewedRows,
} from '../../core/protocol/agreement.ts';
import type { Now } from '../../core/protocol/terms.ts';
import type { Random } from '../kit/random.ts';
import type { Member, Platform } from './member.ts';
import { Computer } from './computer.ts';

export interface ClientWorld extends Platform {
  readonly members: readonly Member[];
}

/** The methods of a store for agreement, as functions that need no `this`. */
export interface Handles {
  readonly agreed: Coordinating['agreed'];
  readonly lock: Coordinating['lock'];
  readonly lease: Coordinating['lease'];
  readonly queue: Coordinating['queue'];
}

export class Client implements Gateway, Environment {
  readonly name: string;
  readonly computer: Computer;
  /** The share of tries during which the connection breaks. Such a request may still arrive, seconds later. */
  lossShare = 0;
  /** The last outcome that it received. */
  outcome: Outcome = { isDone: false, revision: 0, row: null };
  /** Called when the client's code is about to continue. */
  onTurn: () => void = () => {};
  readonly #world: ClientWorld;
  readonly #random: Random;
  readonly #views = new Map<string, ViewedRows>();
  #current: Member | null = null;
  #offlineUntilMs = 0;

  constructor(name: string, world: ClientWorld, random: Random) {
    this.name = name;
    this.#world = world;
    this.#random = random;
    this.computer = new Computer(world.timeline, random.pick([0.95, 1, 1.05]));
  }

  get isCutOff(): boolean {
    return this.computer.isStopped || this.offlineMs() > 0;
  }

  /** Holds back its traffic in both directions for `ms`. */
  goOffline(ms: number): void {
    this.#offlineUntilMs = Math.max(this.#offlineUntilMs, this.#world.timeline.nowMs + ms);
  }

  now(): Now {
    return this.computer.now();
  }

  after(ms: number, callback: () => void): () => void {
    let isDue = true;
    this.computer.at(this.now().monoMs + ms, () => isDue && this.continue(callback));
    return () => {
      isDue = false;
    };
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.after(ms, resolve));
  }

  warn(text: string, error: unknown): void {
    this.#world.timeline.note(`${this.name}: ${text} ${String(error)}`);
  }

  random(): number {
    return this.#random.next();
  }

  id(): string {
    const part = (): string =>
      this.#random
        .int(2 ** 32)
        .toString(16)
        .padStart(8, '0');
    return part() + part() + part() + this.#world.timeline.nextSequence().toString(16).padStart(8, '0');
  }

  async since(signal: AbortSignal): Promise<number> {
    signal.throwIfAborted();
    const revision = this.#member().machine?.revision ?? 0;
    if (revision > 0) return revision;
    this.#current = null;
    await this.sleep(50);
    throw new HearsayError('NoMajority', 'The member is down, or knows no table.');
  }

  submit(request: AgreementRequest, signal: AbortSignal): Promise<Answer> {
    return this.#exchange<Answer>(signal, (member, reply) => {
      const onAnswer = (answer: Answer): void => {
        if (answer.type !== 'outcome' && this.#random.chance(0.5)) this.#current = null;
        reply(answer, () => {
          if (answer.type === 'outcome') this.outcome = answer;
        });
      };
      if (!this.#random.chance(this.lossShare)) return member.submit(request, onAnswer);
      this.#world.timeline.count('tries cut off');
      member.computer.run(this.#random.pick([0, 0, 30, 300, 3_000]), () => member.submit(request, () => {}));
      member.computer.run(this.#random.pick([0, 20, 200]), () => onAnswer({ type: 'lost' }));
    });
  }

  wait(kind: RowKind, name: string, after: number, signal: AbortSignal): Promise<void> {
    this.#world.timeline.count('waits');
    return this.#exchange<void>(signal, (member, reply) => {
      // A real client backs off before it dials a member that is down.
      if (member.machine === null) return member.computer.run(100, () => reply());
      if (signal.aborted) return;
      const cancel = member.wait(kind, name, after, () => {
        signal.removeEventListener('abort', onAbort);
        reply();
      });
      const onAbort = (): void => member.computer.run(0, cancel);
      signal.addEventListener('abort', onAbort, { once: true });
    });
  }

  view(range: RowRange, signal: AbortSignal): Promise<ViewedRows> {
    return signal.aborted ? Promise.reject(signal.reason as Error) : Promise.resolve(this.#view(range));
  }

  async *watch(range: RowRange, signal: AbortSignal): AsyncIterable<ViewedRows> {
    for (let last: string | undefined; ; ) {
      const viewed = await this.view(range, signal);
      const versions = viewed.rows.map(({ name, version }) => `${name} ${version}`).join();
      if (versions !== last) yield viewed;
      last = versions;
      await this.#exchange<void>(signal, (member, reply) => {
        if (member.machine?.revision !== viewed.revision) return member.computer.run(20, () => reply());
        const watcher = (): void => {
          member.watchers.delete(watcher);
          reply();
        };
        member.watchers.add(watcher);
      });
    }
  }

  /** Like a leaf, the client keeps the newest rows that it has seen. */
  #view(range: RowRange): ViewedRows {
    const id = JSON.stringify(range);
    const kept = this.#views.get(id) ?? { revision: 0, rows: [] };
    const { machine } = this.#member();
    if (machine === null || machine.revision <= kept.revision || this.offlineMs() > 0) return kept;
    const viewed = { revision: machine.revision, rows: machine.rows(range) };
    this.#views.set(id, viewed);
    return viewed;
  }

  #member(): Member {
    const { members } = this.#world;
    if (this.#current?.machine === null || !members.includes(this.#current as Member))
      this.#current = this.#random.pick(members);
    return this.#current as Member;
  }

  protected offlineMs(): number {
    return Math.max(0, this.#offlineUntilMs - this.#world.timeline.nowMs);
  }

  protected continue(callback: () => void): void {
    this.#world.timeline.woke();
    this.onTurn();
    callback();
  }

  /** Runs `serve` on a member, and resolves with its reply. Both ways take time. */
  #exchange<T>(
    signal: AbortSignal,
    serve: (member: Member, reply: (result: T, onArrival?: () => void) => void) => void,
  ): Promise<T> {
    const { network } = this.#world;
    const member = this.#member();
    return new Promise((resolve, reject) => {
      signal.throwIfAborted();
      const onAbort = (): void => {
        this.#current = null;
        reject(signal.reason as Error);
      };
      signal.addEventListener('abort', onAbort, { once: true });
      member.computer.run(this.offlineMs() + network.delay(), () =>
        serve(member, (result, onArrival) =>
          this.computer.run(this.offlineMs() + network.delay(), () => {
            if (signal.aborted) return;
            signal.removeEventListener('abort', onAbort);
            onArrival?.();
            this.continue(() => resolve(result));
          }),
        ),
      );
    });
  }
}
