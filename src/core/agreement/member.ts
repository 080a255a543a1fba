/**
 * What the parts of a member's agreement machine share: its voter, its view, its peers, the time, and its output.
 *
 * docs/internals/AGREEMENT.md defines the terms.
 */
import type { LinkId } from '../protocol/terms.ts';
import type { AgreementEffect, MachineOptions } from './contract.ts';
import { Bootstraps } from './bootstraps.ts';
import type { Lane } from './lane.ts';
import { message } from './messages.ts';
import type { Message, State } from './messages.ts';
import { View } from './view.ts';
import { Voter } from './voter.ts';
import { WallClocks } from './wall-clocks.ts';
import { encode } from './wire.ts';

/** Another member's process, at the other end of a link. */
export interface Peer {
  readonly link: LinkId;
  readonly node: string;
  readonly lane: Lane;
  /** When its last frame arrived, or the link opened. */
  lastReceivedMs: number;
  /** Whether it has sent anything. While agreement is off, a member speaks only when it is spoken to. */
  hasSentFrame: boolean;
  state: State | null;
  /** The last state that it was sent. */
  advertised: State | null;
}

type LogLevel = Extract<AgreementEffect, { type: 'log' }>['level'];

export class Member {
  readonly options: MachineOptions;
  /** The shortest election timeout. Intervals that are given "in timeouts" are multiples or fractions of it. */
  readonly timeoutMs: number;
  readonly voter: Voter;
  readonly bootstraps = new Bootstraps();
  readonly view: View;
  readonly wallClocks = new WallClocks();
  readonly peers = new Map<LinkId, Peer>();
  readonly counts = { elections: 0, steps: 0, leaders: 0, malformed: 0, refusals: 0 };
  /** The effects other than `send`, `persist` and `view` that have not been taken. */
  readonly effects: AgreementEffect[] = [];
  nowMs: number;
  isLeaving = false;

  constructor(options: MachineOptions) {
    this.options = options;
    this.nowMs = options.now.monoMs;
    this.wallClocks.setOwn(options.now);
    this.timeoutMs = options.isWan ? 2000 : 500;
    this.voter = new Voter(options);
    this.view = new View(options.view, this.bootstraps);
    this.learnFromTable();
  }

  /** Whether this member knows of any table, decided or not. */
  get isOn(): boolean {
    return this.bootstraps.known.length > 0 || this.voter.head !== null;
  }

  /**
   * Learns the bootstrap of the voter's table if it is certainly decided. A table drops its bootstrap set
   * (`VoterSet.isBootstrap`) only after that.
   */
  learnFromTable(): void {
    const { head } = this.voter;
    if (head !== null && !head.sets[0]!.isBootstrap) this.bootstraps.learn(head.bootstrap);
  }

  discardVoter(): void {
    const fields = { voter: this.voter.name.id };
    this.log('warn', 'Another process runs with this voter id. This one discards its voting state.', fields);
    this.voter.discard();
  }

  /** Whether another member has said that it is leaving the cluster. */
  isPeerLeaving(node: string): boolean {
    return [...this.peers.values()].some((peer) => peer.node === node && peer.state?.isLeaving === true);
  }

  /** Whether the peer has sent something within this many timeouts. */
  isResponsive(peer: Peer, timeouts: number): boolean {
    return this.nowMs - peer.lastReceivedMs < timeouts * this.timeoutMs;
  }

  /** Returns a random duration between `min` and `max` timeouts. */
  randomMs(min: number, max: number): number {
    return (min + (max - min) * this.options.random()) * this.timeoutMs;
  }

  send(peer: Peer, body: Message): void {
    peer.lane.push(encode(message, body));
  }

  /** Sends a message that is repeated anyway, unless it would have to queue. */
  offer(peer: Peer, body: Message): void {
    if (!peer.lane.isCongested) this.send(peer, body);
  }

  log(level: LogLevel, text: string, fields: Readonly<Record<string, unknown>> = {}): void {
    this.effects.push({ type: 'log', level, message: text, fields });
  }
}
