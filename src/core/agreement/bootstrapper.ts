/**
 * Runs `init` and `recover`. Both change the voters from "all of these members, unanimously" to some of them.
 *
 *     surveying ── all reported ──► proposing ── decided, and the members have it ──► done
 *         ▲  └── another member has the newest table ──► that member runs the command
 *         └───────────────── the election failed ──┘
 *
 * The survey only finds the members' voter ids and a likely candidate. Safety rests on the election that follows.
 *
 * bootstrap-plan.ts decides what is proposed. terms.ts and docs/internals/AGREEMENT.md define the terms. A *timeout* is
 * `Member.timeoutMs`.
 */
import { hex } from '../protocol/terms.ts';
import type { Calls, Pending } from './calls.ts';
import type { Election } from './election.ts';
import { planBootstrap } from './bootstrap-plan.ts';
import type { Init } from './bootstrap-plan.ts';
import type { Member, Peer } from './member.ts';
import type { MessageOf, Recovery, Report } from './messages.ts';
import type { Bootstrap } from './terms.ts';

/** In timeouts: how long the members have to connect and report, and then to decide. */
const SURVEY_TIMEOUTS = 10;
const DECIDE_TIMEOUTS = 30;
/** How often an attempt may be repeated or passed on. */
const TRIES_MAX = 6;

type Phase =
  | {
      readonly type: 'surveying';
      readonly serial: number;
      readonly startMs: number;
      readonly asked: Set<Peer>;
      readonly reports: Map<Peer, Report>;
    }
  | { readonly type: 'proposing'; readonly bootstrap: Bootstrap; readonly startMs: number; decidedMs: number | null };

interface Attempt {
  readonly pending: Pending;
  readonly command: Init | Recovery;
  /** The other members that take part. */
  readonly others: readonly string[];
  tries: number;
  phase: Phase;
}

export class Bootstrapper {
  readonly #member: Member;
  readonly #election: Election;
  readonly #calls: Calls;
  #attempt: Attempt | null = null;
  #serial = 0;

  constructor(member: Member, election: Election, calls: Calls) {
    this.#member = member;
    this.#election = election;
    this.#calls = calls;
  }

  start(pending: Pending, command: Init | Recovery, tries: number): void {
    const { node } = this.#member.options;
    if (this.#attempt !== null) return pending.fail('AgreementRefused', 'An init or a recovery is already running.');
    const others = [...new Set(command.members)].filter((each) => each !== node);
    const stranger = command.voters?.find((each) => each !== node && !others.includes(each));
    if (stranger !== undefined) {
      return pending.fail('AgreementRefused', `${stranger} cannot vote, because it is not a member that takes part.`);
    }
    this.#attempt = { pending, command, others, tries, phase: this.#survey(0) };
    pending.onEnd = () => {
      this.#attempt = null;
    };
  }

  report(isLeader: boolean): Report {
    const { voter, view, bootstraps } = this.#member;
    const { name, promised, head } = voter;
    return { voter: name, promised, table: head, view: view.head, bootstraps: bootstraps.known, isLeader };
  }

  onReport(peer: Peer, { serial, report }: MessageOf<'report'>): void {
    const phase = this.#attempt?.phase;
    if (phase?.type !== 'surveying' || phase.serial !== serial || !phase.asked.has(peer)) return;
    this.#election.noteTerm(report.promised.term);
    phase.reports.set(peer, report);
  }

  /** Moves the attempt on as far as it can. Returns whether there is one. */
  pump(isLeader: boolean, hasLeader: boolean): boolean {
    const attempt = this.#attempt;
    if (attempt === null) return false;
    if (attempt.phase.type === 'surveying') this.#collect(attempt, attempt.phase, isLeader);
    else this.#watch(attempt, attempt.phase, hasLeader);
    return true;
  }

  #survey(delayMs: number): Phase {
    const startMs = this.#member.nowMs + delayMs;
    return { type: 'surveying', serial: ++this.#serial, startMs, asked: new Set(), reports: new Map() };
  }

  #collect(attempt: Attempt, phase: Extract<Phase, { type: 'surveying' }>, isLeader: boolean): void {
    const member = this.#member;
    if (member.nowMs < phase.startMs) return;
    const answered = new Map<string, Peer>();
    for (const peer of member.peers.values()) {
      if (phase.reports.has(peer)) answered.set(peer.node, peer);
      if (phase.asked.has(peer) || !attempt.others.includes(peer.node)) continue;
      phase.asked.add(peer);
      member.send(peer, { type: 'survey', serial: phase.serial });
    }
    const missing = attempt.others.filter((node) => !answered.has(node));
    if (missing.length === 0) {
      const reports = new Map([...answered.values()].map((peer) => [phase.reports.get(peer)!, peer]));
      return this.#propose(attempt, this.report(isLeader), reports);
    }
    if (member.nowMs - phase.startMs < SURVEY_TIMEOUTS * member.timeoutMs) return;
    const names = missing.slice(0, 10).join(', ') + (missing.length > 10 ? ` and ${missing.length - 10} more` : '');
    const advice =
      attempt.command.type === 'init' ? 'Every member must take part.' : 'Name them as absent if they are lost.';
    attempt.pending.fail('AgreementRefused', `These members are not connected: ${names}. ${advice}`);
  }

  #propose(attempt: Attempt, own: Report, others: ReadonlyMap<Report, Peer>): void {
    const { pending, command } = attempt;
    const { options, nowMs } = this.#member;
    const plan = planBootstrap(command, [own, ...others.keys()], hex(options.randomBytes(12)));
    if (plan.type === 'refuse') return pending.fail('AgreementRefused', plan.message);
    if (attempt.tries >= TRIES_MAX) {
      return pending.fail(
        'AgreementRefused',
        'The members did not all vote for this attempt. Another one may be running.',
      );
    }
    if (plan.type === 'delegate') {
      this.#attempt = pending.onEnd = null;
      const members = [options.node, ...attempt.others];
      return this.#calls.forward(
        pending,
        others.get(plan.report)!,
        { ...(command as Recovery), members, from: plan.from },
        attempt.tries,
      );
    }
    attempt.phase = { type: 'proposing', bootstrap: plan.proposal.bootstrap, startMs: nowMs, decidedMs: null };
    this.#election.campaign(plan.proposal);
  }

  #watch(attempt: Attempt, phase: Extract<Phase, { type: 'proposing' }>, hasLeader: boolean): void {
    const member = this.#member;
    const { voter, view, nowMs, timeoutMs } = member;
    const { id, epoch } = phase.bootstrap;
    if (view.head?.bootstrap.id === id && view.head.sets.length === 1) {
      // A program that calls another member right after this command expects it to work.
      phase.decidedMs ??= nowMs;
      const lacks = (peer: Peer): boolean => attempt.others.includes(peer.node) && peer.state?.view?.bootstrap !== id;
      const isReady = hasLeader && ![...member.peers.values()].some(lacks);
      if (!isReady && nowMs - phase.decidedMs < 4 * timeoutMs) return;
      member.log('info', attempt.command.type === 'init' ? 'Agreement is on.' : 'Agreement has recovered.', { epoch });
      return attempt.pending.end({ type: 'commanded', error: null });
    }
    if (voter.head?.bootstrap.id !== id && !this.#election.isCampaigningFor(id)) {
      attempt.tries++;
      attempt.phase = this.#survey(member.randomMs(0, 1));
    } else if (nowMs - phase.startMs > DECIDE_TIMEOUTS * timeoutMs) {
      const message = 'A member stopped responding. Bring it back, or run `hearsay agreement recover` without it.';
      attempt.pending.fail('OutcomeUnknown', message);
    }
  }
}
