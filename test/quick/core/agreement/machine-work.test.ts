/** What the leader does for waiters and delays: turns that lapse, old tickets, and wall clocks that are wrong. */
import { describe, expect, it } from 'vitest';
import { afterTicket, type JobRow, type Operation, type Outcome } from '../../../../src/core/protocol/agreement.ts';
import { requestId } from '../../../support/agreement/agreement-arbitraries.ts';
import { Cluster } from '../../../support/agreement/machine-cluster.ts';

describe('waiters for a lease', () => {
  const acquire = { type: 'acquire', name: 'l', owner: '', ttlMs: 60_000 } as const;

  /** A held lease with `count` waiters, which have registered in reverse order. */
  function line(count: number, { outcomes = 100, hasTickets = true } = {}) {
    const cluster = new Cluster('abc', 1, { outcomes }).init();
    const [member] = cluster.followers;
    const ask = (operation: Operation): Outcome => cluster.ask(member!, operation) as Outcome;
    const token = ask(acquire).revision;
    const tickets = Array.from({ length: count }, () => ask(acquire).revision);
    for (const ticket of tickets.toReversed())
      member!.machine.wait(1000 + ticket, 'lease', 'l', hasTickets ? afterTicket(ticket) : ticket, cluster.now);
    ask({ type: 'release', name: 'l', token });
    let calls = 2000;
    return {
      cluster,
      tickets,
      ask,
      newcomer: () => cluster.submit(cluster.leader, acquire),
      woken: () => tickets.map((ticket) => cluster.results.has(1000 + ticket)),
      acquireWith: (since: number) => {
        member!.machine.submit(++calls, { id: requestId(calls), since, operation: acquire }, cluster.now);
        return cluster.answerOf(calls);
      },
    };
  }

  it('are woken one at a time, and a newcomer is refused once the first has the lease', () => {
    const { cluster, tickets, woken, newcomer, acquireWith } = line(2);
    const call = newcomer();
    expect([woken(), cluster.answerOf(call)]).toEqual([[true, false], undefined]);
    expect([acquireWith(tickets[0]!), cluster.answerOf(call)]).toMatchObject([{ isDone: true }, { isDone: false }]);
    expect(woken()).toEqual([true, false]);
  });

  it('keep their turn if the table has forgotten the time of their ticket', () => {
    const { cluster, tickets, newcomer, acquireWith } = line(4, { outcomes: 2 });
    const call = newcomer();
    const answer = acquireWith(tickets[0]!) as Outcome;
    expect([answer, cluster.answerOf(call)]).toMatchObject([{ type: 'forgotten' }, undefined]);
    expect(acquireWith(answer.revision)).toMatchObject({ isDone: true });
  });

  it('block a free lease for two turns at most if they are gone', () => {
    const { cluster, woken, newcomer } = line(4);
    const call = newcomer();
    cluster.pass(1100);
    expect([woken(), cluster.answerOf(call)]).toEqual([[true, true, false, false], undefined]);
    cluster.pass(1100);
    expect([woken(), cluster.answerOf(call)]).toMatchObject([[true, true, true, true], { isDone: true }]);
  });

  it('without tickets are woken in order too, and nothing is deferred for them', () => {
    const { woken, ask } = line(2, { hasTickets: false });
    expect(woken()).toEqual([true, false]);
    ask({ type: 'release', name: 'l', token: ask(acquire).revision });
    expect(woken()).toEqual([true, true]);
  });

  it('do not keep a deferred request from being answered when the leader resigns', () => {
    const { cluster, newcomer } = line(1);
    const { leader, followers } = cluster;
    const call = newcomer();
    cluster.settle();
    for (const follower of followers) cluster.cut(leader, follower);
    expect(cluster.answerOf(call)).toMatchObject({ type: 'unavailable' });
  });
});

describe('a delay of 10 s at a sole voter', () => {
  const DAY_MS = 86_400_000;
  const job = { name: 'q', job: 'j' };
  const enqueue = { type: 'enqueue', ...job, value: new Uint8Array(0), delayMs: 10_000, attemptsMax: 1 } as const;

  /** Runs the steps, and returns after how many seconds the job is ready. A number lets that many seconds pass. */
  function readyAfter(...steps: (number | 'stop' | 'start' | { jumpMs: number })[]): number {
    const cluster = new Cluster('a').init();
    const startMs = cluster.now.monoMs;
    let process = cluster.at('a');
    cluster.ask(process, enqueue);
    for (const step of steps) {
      if (step === 'stop') cluster.kill(process);
      else if (step === 'start') process = cluster.start('a', process);
      else if (typeof step === 'number') cluster.pass(step * 1000);
      else cluster.wallOffsetMs += step.jumpMs;
    }
    const row = (): JobRow => process.machine.rows({ kind: 'job', name: 'q' })[0] as JobRow;
    while (row().state === 'delayed') cluster.pass(100);
    return Math.floor((cluster.now.monoMs - startMs) / 1000);
  }

  it('outlasts restarts, and counts the time between them', () => {
    expect(readyAfter(2, 'stop', 2, 'start', 2, 'stop', 'start')).toBe(10);
    expect(readyAfter(2, 'stop', 20, 'start')).toBe(22);
  });

  it.each([DAY_MS, -DAY_MS])('ignores a jump of %i ms while the voter runs, also after a later restart', (jumpMs) => {
    expect(readyAfter(2, { jumpMs })).toBe(10);
    expect(readyAfter(2, { jumpMs }, 2, 'stop', 'start')).toBe(10);
  });

  it('ignores a jump forward after a restart', () => {
    expect(readyAfter(2, 'stop', 'start', 2, { jumpMs: DAY_MS })).toBe(10);
  });

  it('starts again at most once if the clock is set back across a restart', () => {
    expect(readyAfter(2, 'stop', { jumpMs: -DAY_MS }, 'start')).toBe(12);
  });
});
