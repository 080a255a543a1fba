/** A few agreement machines in memory. Links and disks are instant unless a test stops them. */
import { Agreement } from '../../../src/core/agreement/agreement.ts';
import type { AgreementEffect, Command, MachineOptions } from '../../../src/core/agreement/contract.ts';
import { keyOf } from '../../../src/core/agreement/table-rows.ts';
import type { AgreedRow, Answer, Operation } from '../../../src/core/protocol/agreement.ts';
import type { Now } from '../../../src/core/protocol/terms.ts';
import { Random } from '../../../src/testing/kit/random.ts';

type Persist = Extract<AgreementEffect, { type: 'persist' }>;

export interface Process {
  readonly node: string;
  readonly machine: Agreement;
  readonly stored: Uint8Array[];
  readonly unsynced: Persist[];
  readonly view: { head: Uint8Array | null; readonly rows: Map<string, AgreedRow> };
  isPaused: boolean;
  isDiskStuck: boolean;
}

interface Link {
  readonly id: number;
  readonly ends: readonly [Process, Process];
  /** The frames on their way to each end. */
  readonly inboxes: readonly [Uint8Array[], Uint8Array[]];
}

export class Cluster {
  readonly processes: Process[] = [];
  readonly results = new Map<number, AgreementEffect>();
  readonly closes: string[] = [];
  links: Link[] = [];
  wallOffsetMs = 0;
  sentBytes = 0;
  frameBytesMax = 0;
  /** Changes a frame on its way. */
  alter = (frame: Uint8Array): Uint8Array => frame;
  readonly #random: Random;
  readonly #limits: MachineOptions['limits'];
  #ms = 0;
  #serial = 0;

  /** Starts one member for each letter. */
  constructor(nodes: string, seed = 1, limits: MachineOptions['limits'] = {}) {
    this.#random = new Random(seed);
    this.#limits = limits;
    for (const node of nodes) this.start(node);
  }

  get now(): Now {
    return { monoMs: this.#ms, wallMs: this.#ms + this.wallOffsetMs };
  }

  get leader(): Process {
    return this.processes.find((each) => !each.isPaused && each.machine.status().leader === each.node)!;
  }

  get followers(): Process[] {
    const { leader } = this;
    return this.processes.filter((each) => each !== leader);
  }

  at(node: string): Process {
    return this.processes.find((each) => each.node === node)!;
  }

  /** Starts a process with a copy of what `from` has on its disk, and links it to the other members. */
  start(node: string, from: Partial<Pick<Process, 'stored' | 'view'>> = {}, limits = this.#limits): Process {
    const stored = [...(from.stored ?? [])];
    const view = { head: from.view?.head ?? null, rows: new Map(from.view?.rows) };
    const machine = new Agreement({
      node,
      stored,
      view: view.head && { head: view.head, rows: view.rows.values() },
      isWan: false,
      random: () => this.#random.next(),
      randomBytes: (count) => Uint8Array.from({ length: count }, () => this.#random.next() * 256),
      now: this.now,
      limits: limits ?? {},
    });
    const process = { node, machine, stored, unsynced: [], view, isPaused: false, isDiskStuck: false };
    for (const other of this.processes) if (other.node !== node) this.link(process, other);
    this.processes.push(process);
    return process;
  }

  kill(process: Process): Process {
    this.processes.splice(this.processes.indexOf(process), 1);
    for (const other of this.processes) this.cut(process, other);
    return process;
  }

  restart(process: Process): Process {
    return this.start(process.node, this.kill(process));
  }

  link(a: Process, b: Process): void {
    const id = ++this.#serial;
    this.links.push({ id, ends: [a, b], inboxes: [[], []] });
    a.machine.connect(id, b.node, this.now);
    b.machine.connect(id, a.node, this.now);
  }

  cut(a: Process, b: Process): void {
    const link = this.links.find(({ ends }) => ends.includes(a) && ends.includes(b));
    this.links = this.links.filter((each) => each !== link);
    for (const end of link?.ends ?? []) end.machine.disconnect(link!.id, this.now);
  }

  /** Runs until nothing is left to do without time passing. */
  settle(): void {
    for (let isBusy = true; isBusy; ) {
      isBusy = false;
      for (const process of this.processes) if (!process.isPaused && this.#turn(process)) isBusy = true;
    }
  }

  pass(ms: number): void {
    this.settle();
    for (const end = this.#ms + ms; this.#ms < end; ) {
      this.#ms += 10;
      for (const { machine, isPaused } of this.processes)
        if (!isPaused && machine.nextTickMs() <= this.#ms) machine.tick(this.now);
      this.settle();
    }
  }

  /** Returns the ticket. */
  submit({ machine }: Process, operation: Operation): number {
    const ticket = ++this.#serial;
    machine.submit(ticket, { id: ticket.toString(16).padStart(32, '0'), since: machine.revision, operation }, this.now);
    return ticket;
  }

  answerOf(ticket: number): Answer | undefined {
    this.settle();
    const effect = this.results.get(ticket);
    return effect?.type === 'answer' ? effect.answer : undefined;
  }

  ask(process: Process, operation: Operation): Answer | undefined {
    return this.answerOf(this.submit(process, operation));
  }

  /** Runs a command to its end. Returns its error code, or null. */
  command({ machine }: Process, command: Command): string | null {
    const ticket = ++this.#serial;
    machine.command(ticket, command, this.now);
    for (this.settle(); !this.results.has(ticket); ) this.pass(10);
    return (this.results.get(ticket) as Extract<AgreementEffect, { type: 'commanded' }>).error?.code ?? null;
  }

  init(trustDisks = false): this {
    const members = this.processes.map(({ node }) => node);
    const error = this.command(this.processes[0]!, { type: 'init', members, trustDisks });
    if (error !== null) throw new Error(`init failed with ${error}.`);
    return this;
  }

  #turn(process: Process): boolean {
    const { machine, stored, unsynced } = process;
    for (const { id, ends, inboxes } of this.links) {
      for (const bytes of inboxes[ends.indexOf(process)]?.splice(0) ?? []) machine.receive(id, bytes, this.now);
    }
    for (const { number, bytes, isWhole } of process.isDiskStuck ? [] : unsynced.splice(0)) {
      stored.splice(0, isWhole ? stored.length : 0);
      stored.push(bytes);
      machine.persisted(number, this.now);
    }
    const effects = machine.takeEffects(this.now);
    for (const effect of effects) this.#carryOut(process, effect);
    return effects.length > 0;
  }

  #carryOut(process: Process, effect: AgreementEffect): void {
    const link = 'link' in effect ? this.links.find(({ id }) => id === effect.link) : undefined;
    if (effect.type === 'send') {
      this.sentBytes += effect.bytes.length;
      this.frameBytesMax = Math.max(this.frameBytesMax, effect.bytes.length);
      link?.inboxes[1 - link.ends.indexOf(process)]!.push(this.alter(effect.bytes));
    } else if (effect.type === 'close') {
      this.closes.push(effect.code);
      if (link !== undefined) this.cut(...link.ends);
    } else if (effect.type === 'persist') {
      process.unsynced.push(effect);
    } else if (effect.type === 'view') {
      process.view.head = effect.head;
      for (const change of effect.changes) {
        if (change.row === null) process.view.rows.delete(keyOf(change));
        else process.view.rows.set(keyOf(change), change.row);
      }
    } else if (effect.type !== 'log') {
      this.results.set(effect.ticket, effect);
    }
  }
}
