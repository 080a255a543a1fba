/** The links between simulated members. Like TCP, a link delivers in order, stalls or closes. Members redial by themselves. */
import type { AgreementMachine } from '../../core/agreement/contract.ts';
import type { LinkId, Now } from '../../core/protocol/terms.ts';
import type { Random } from '../kit/random.ts';
import type { Timeline } from '../kit/timeline.ts';
import type { Computer } from './computer.ts';

/** What the network needs of a simulated member. */
interface Member {
  readonly node: string;
  readonly computer: Computer;
  readonly machine: AgreementMachine | null;
  drive(call: (machine: AgreementMachine, now: Now) => void): void;
}

interface End {
  readonly link: LinkId;
  readonly member: Member;
  /** What is on its way to this end. Null closes the link. */
  inbox: { readonly atMs: number; readonly bytes: Uint8Array | null }[];
  other: End;
  /** See `linger`. */
  isLingering?: boolean;
}

const REDIAL_MS = 150;
/** After this long, a member notices that its peer has lost power. */
const SILENCE_MS = 3_000;

export class Network {
  /** The longest delay of an ordinary message. */
  delayMs = 2;
  /** The share of messages that take up to 400 ms longer. */
  lateShare = 0;
  readonly #timeline: Timeline;
  readonly #random: Random;
  readonly #members: readonly Member[];
  /** The ends that their member takes for open. */
  readonly #open = new Map<LinkId, End>();
  readonly #stalled = new Map<Member, Set<Member>>();

  /** `members` may change later. */
  constructor(timeline: Timeline, random: Random, members: readonly Member[]) {
    this.#timeline = timeline;
    this.#random = random;
    this.#members = members;
    this.#redial();
  }

  delay(): number {
    const isLate = this.lateShare > 0 && this.#random.chance(this.lateShare);
    if (isLate) this.#timeline.count('late messages');
    return this.delayMs * (0.25 + 0.75 * this.#random.next()) + (isLate ? this.#random.int(400) : 0);
  }

  send(link: LinkId, bytes: Uint8Array | null): void {
    const end = this.#open.get(link)?.other;
    if (end === undefined || !this.#open.has(end.link)) return;
    const delayMs = this.delay();
    end.inbox.push({ atMs: this.#timeline.nowMs + delayMs, bytes: bytes?.slice() ?? null });
    end.member.computer.run(delayMs, () => this.#deliver(end));
  }

  close(link: LinkId): void {
    this.send(link, null);
    const end = this.#open.get(link);
    if (end !== undefined) this.#disconnect(end);
  }

  /** Holds back what `from` sends to `to`, and prevents new links between them. */
  stall(from: Member, to: Member): void {
    this.#stalled.set(from, (this.#stalled.get(from) ?? new Set<Member>()).add(to));
  }

  resume(from: Member, to: Member): void {
    this.#stalled.get(from)?.delete(to);
    for (const end of this.#ends(to, from)) to.computer.run(this.delay(), () => this.#deliver(end));
  }

  /** Closes the link between two members, and loses what is on its way. */
  reset(a: Member, b: Member): void {
    for (const end of [...this.#ends(a, b), ...this.#ends(b, a)]) {
      end.inbox = [{ atMs: Infinity, bytes: null }];
      end.member.computer.run(this.delay(), () => this.#disconnect(end));
    }
  }

  /**
   * Closes a link for `from` only, so that a new one is dialled beside it. Returns a function that delivers what was on
   * its way to `to`, and then closes that end too.
   */
  linger(from: Member, to: Member): () => void {
    const ends = this.#ends(to, from);
    for (const end of ends) {
      end.isLingering = true;
      end.inbox.push({ atMs: 0, bytes: null });
      from.computer.run(0, () => this.#disconnect(end.other));
    }
    return () => {
      for (const end of ends) to.computer.run(0, () => this.#deliver(end, true));
    };
  }

  bytesInFlight(from: Member, to: Member): number {
    return this.#ends(to, from).reduce(
      (sum, { inbox }) => inbox.reduce((all, { bytes }) => all + (bytes?.length ?? 0), sum),
      0,
    );
  }

  /** Stalls both directions between the two groups. With `isReset`, their links also close. */
  partition(some: readonly Member[], others: readonly Member[], isReset: boolean): void {
    for (const a of some)
      for (const b of others) {
        if (a === b) continue;
        this.stall(a, b);
        this.stall(b, a);
        if (isReset) this.reset(a, b);
      }
  }

  /** Ends all stalls, or those within a group. */
  heal(group: readonly Member[] = this.#members): void {
    for (const a of group) for (const b of group) if (this.#isStalled(a, b)) this.resume(a, b);
  }

  /** The member's process has ended. */
  ended(member: Member, isSilent: boolean): void {
    for (const end of [...this.#open.values()]) {
      if (end.member !== member) continue;
      if (isSilent) end.other.member.computer.run(SILENCE_MS, () => this.#disconnect(end.other));
      else this.send(end.link, null);
      this.#open.delete(end.link);
    }
  }

  #isStalled(from: Member, to: Member): boolean {
    return this.#stalled.get(from)?.has(to) === true;
  }

  /** The members to which `at` has an open link. */
  peersOf(at: Member): Member[] {
    return [...this.#open.values()].filter(({ member }) => member === at).map(({ other }) => other.member);
  }

  #ends(at: Member, peer: Member): End[] {
    return [...this.#open.values()].filter((end) => end.member === at && end.other.member === peer && !end.isLingering);
  }

  #deliver(end: End, isForced = false): void {
    if (!isForced && (end.isLingering || this.#isStalled(end.other.member, end.member))) return;
    while (this.#open.has(end.link)) {
      const [first] = end.inbox;
      if (first === undefined || (first.atMs > this.#timeline.nowMs && !isForced)) return;
      end.inbox.shift();
      const { bytes } = first;
      if (bytes === null) this.#disconnect(end);
      else end.member.drive((machine, now) => machine.receive(end.link, bytes, now));
    }
  }

  #disconnect(end: End): void {
    if (this.#open.delete(end.link)) end.member.drive((machine, now) => machine.disconnect(end.link, now));
  }

  #redial(): void {
    this.#timeline.after(REDIAL_MS * (0.5 + this.#random.next()), () => this.#redial());
    const awake = this.#members.filter(({ machine, computer }) => machine !== null && !computer.isStopped);
    for (const [i, a] of awake.entries())
      for (const b of awake.slice(i + 1)) {
        if (a.node === b.node || this.#isStalled(a, b) || this.#isStalled(b, a)) continue;
        const old = [...this.#ends(a, b), ...this.#ends(b, a)];
        if (old.length === 2) continue;
        for (const end of old) this.#disconnect(end);
        const ends = [a, b].map(
          (member) => ({ link: this.#timeline.nextSequence(), member, inbox: [] }) as unknown as End,
        );
        for (const [side, end] of ends.entries()) {
          end.other = ends[1 - side] as End;
          this.#open.set(end.link, end);
          end.member.drive((machine, now) => machine.connect(end.link, end.other.member.node, now));
        }
      }
  }
}
