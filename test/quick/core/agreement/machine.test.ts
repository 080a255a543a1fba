import { describe, expect, it } from 'vitest';
import type { Answer, Operation, Outcome } from '../../../../src/core/protocol/agreement.ts';
import { Cluster } from '../../../support/agreement/machine-cluster.ts';
import type { Process } from '../../../support/agreement/machine-cluster.ts';

const put = (name: string, bytes = 1): Operation => ({
  type: 'put',
  name,
  version: null,
  value: new Uint8Array(bytes),
});
const read = (name: string): Operation => ({ type: 'read', kind: 'key', name });
const acquire = (name: string, ttlMs = 1000): Operation => ({ type: 'acquire', name, owner: '', ttlMs });
const nodes = (letters: string): string[] => letters.split('');
const DONE = { type: 'outcome', isDone: true };
const revisionOf = (answer: Answer | undefined): number => (answer as Outcome).revision;
const keysOf = ({ machine }: Process): string[] =>
  machine.rows({ kind: 'key', name: '', isPrefix: true }).map(({ name }) => name);
const statesOf = ({ machine }: Process): string[] =>
  machine
    .status()
    .voters.map(({ state }) => state)
    .toSorted();
const votersOf = ({ machine }: Process): string =>
  machine
    .status()
    .voters.map(({ node }) => node)
    .toSorted()
    .join('');
const NAMED = ['named', 'named', 'named'];

describe('founding', () => {
  it('sends nothing, stores nothing and never ticks while agreement is off', () => {
    const cluster = new Cluster('abc');
    cluster.pass(2000);
    expect(cluster.ask(cluster.at('a'), put('x'))).toMatchObject({ type: 'refused', code: 'AgreementOff' });
    expect([cluster.sentBytes, cluster.at('a').stored, cluster.at('a').machine.nextTickMs()]).toEqual([
      0,
      [],
      Infinity,
    ]);
  });

  it.each(['a', 'ab', 'abcde'])('serves every member of %s as soon as init returns', (letters) => {
    const cluster = new Cluster(letters).init();
    for (const process of cluster.processes) expect(cluster.ask(process, put(process.node))).toMatchObject(DONE);
    for (const process of cluster.processes) expect(keysOf(process).join('')).toBe(letters);
    expect(votersOf(cluster.leader)).toBe(letters.slice(0, 3));
  });

  it('hands over to the chosen voters if the bootstrap node is not one', () => {
    const cluster = new Cluster('abcd');
    const init = { type: 'init', members: nodes('abcd'), voters: nodes('bcd'), trustDisks: false } as const;
    expect(cluster.command(cluster.at('a'), init)).toBeNull();
    expect(cluster.ask(cluster.at('a'), put('x'))).toMatchObject(DONE);
    expect(cluster.leader.node).not.toBe('a');
  });

  it('refuses init while a member is absent, and a second init', () => {
    const cluster = new Cluster('ab');
    expect(cluster.command(cluster.at('a'), { type: 'init', members: nodes('abc'), trustDisks: false })).toBe(
      'AgreementRefused',
    );
    expect(cluster.at('b').machine.status().state).toBe('off');
    cluster.init();
    expect(cluster.command(cluster.at('b'), { type: 'init', members: nodes('ab'), trustDisks: false })).toBe(
      'AgreementRefused',
    );
  });

  it('lets exactly one of two simultaneous inits succeed', () => {
    const cluster = new Cluster('abc');
    const init = { type: 'init', members: nodes('abc'), trustDisks: false } as const;
    cluster.at('a').machine.command(-1, init, cluster.now);
    cluster.at('c').machine.command(-2, init, cluster.now);
    cluster.pass(3000);
    const codes = [-1, -2].map(
      (ticket) => (cluster.results.get(ticket) as { error: { code: string } | null }).error?.code,
    );
    expect(new Set(codes)).toEqual(new Set(['AgreementRefused', undefined]));
  });
});

describe('steps', () => {
  it('decides all waiting requests in one step', () => {
    const cluster = new Cluster('abc').init();
    const { leader } = cluster;
    const before = leader.machine.status().counts['steps']!;
    const tickets = Array.from({ length: 50 }, (_, index) => cluster.submit(leader, put(`k${index}`)));
    for (const ticket of tickets) expect(cluster.answerOf(ticket)).toMatchObject(DONE);
    expect(leader.machine.status().counts['steps']).toBe(before + 1);
  });

  it('answers only once a majority has synced, which need not include the leader', () => {
    const cluster = new Cluster('abc').init();
    const { leader, followers } = cluster;
    leader.isDiskStuck = followers[0]!.isDiskStuck = true;
    const ticket = cluster.submit(leader, put('x'));
    expect([cluster.answerOf(ticket), keysOf(leader)]).toEqual([undefined, []]);
    followers[0]!.isDiskStuck = false;
    expect(cluster.answerOf(ticket)).toMatchObject(DONE);
  });

  it('answers `lost` for the step in flight and `unavailable` for the rest when the quorum is lost', () => {
    const cluster = new Cluster('abc').init();
    const { leader, followers } = cluster;
    for (const follower of followers) follower.isPaused = true;
    const sent = cluster.submit(leader, put('x'));
    cluster.settle();
    const queued = cluster.submit(leader, put('y'));
    cluster.pass(1200);
    const answers = [cluster.answerOf(sent), cluster.answerOf(queued), cluster.ask(leader, put('z'))];
    expect(answers.map((answer) => answer?.type)).toEqual(['lost', 'unavailable', 'unavailable']);
    for (const follower of followers) follower.isPaused = false;
    cluster.pass(2000);
    expect(cluster.ask(leader, read('y'))).toMatchObject({ type: 'outcome', row: null });
  });

  it('keeps the stored state small, and reads it back', () => {
    const cluster = new Cluster('abc', 1, { tableBytes: 20_000, outcomes: 10 }).init();
    for (let i = 0; i < 300; i++) cluster.ask(cluster.leader, put(`k${i % 3}`, 1000 + i));
    for (const { stored } of cluster.processes)
      expect(stored.reduce((sum, { length }) => sum + length, 0)).toBeLessThan(20_000);
    for (const node of 'abc') cluster.start(node, { stored: cluster.kill(cluster.at(node)).stored });
    cluster.pass(2000);
    expect(cluster.ask(cluster.at('b'), read('k2'))).toMatchObject({ row: { value: new Uint8Array(1299) } });
  });

  it('sends a paused voter little, and then the whole table in small frames', () => {
    const cluster = new Cluster('abc').init();
    const { leader, followers } = cluster;
    const [slow, other] = followers as [Process, Process];
    slow.isPaused = true;
    for (let i = 0; i < 300; i++) cluster.ask(leader, put(`k${i}`, 16_000));
    cluster.pass(5000);
    const unread = cluster.links.flatMap(({ ends, inboxes }) =>
      ends.includes(leader) ? (inboxes[ends.indexOf(slow)] ?? []) : [],
    );
    expect(unread.reduce((sum, { length }) => sum + length, 0)).toBeLessThan(300_000);
    slow.isPaused = false;
    cluster.pass(200);
    cluster.kill(other);
    expect(cluster.ask(slow, put('last'))).toMatchObject(DONE);
    expect([keysOf(slow).length, slow.view.rows.size, cluster.closes]).toEqual([301, 301, []]);
    expect(cluster.frameBytesMax).toBeLessThanOrEqual(60_000);
  });
});

describe('elections', () => {
  it.each([1, 2, 3, 4, 5])('elects a leader within 0.6 s after its links close (seed %i)', (seed) => {
    const cluster = new Cluster('abc', seed).init();
    cluster.ask(cluster.leader, put('x'));
    cluster.kill(cluster.leader);
    cluster.pass(600);
    for (const process of cluster.processes) expect(cluster.ask(process, read('x'))).toMatchObject(DONE);
  });

  it("elects a leader whose disk is slower than the voters' election timeout", () => {
    const cluster = new Cluster('abc');
    const bootstrapper = cluster.at('a');
    bootstrapper.isDiskStuck = true;
    bootstrapper.machine.command(-1, { type: 'init', members: nodes('abc'), trustDisks: false }, cluster.now);
    cluster.pass(1500);
    bootstrapper.isDiskStuck = false;
    cluster.settle();
    expect(cluster.results.get(-1)).toMatchObject({ error: null });
  });

  it('replaces a paused leader, which serves no stale read when it resumes', () => {
    const cluster = new Cluster('abc').init();
    const { leader, followers } = cluster;
    leader.isPaused = true;
    const forwarded = cluster.submit(followers[0]!, put('early'));
    cluster.pass(1500);
    expect(cluster.answerOf(forwarded)).toEqual({ type: 'lost' });
    expect(cluster.ask(followers[0]!, put('x'))).toMatchObject(DONE);
    leader.isPaused = false;
    expect(cluster.ask(leader, read('x'))?.type).toMatch(/lost|unavailable/);
    expect(cluster.ask(leader, read('x'))).toMatchObject(DONE);
  });

  it('keeps its leader when a voter returns, and relays for one that has no link to it', () => {
    const cluster = new Cluster('abc').init();
    const { leader, followers } = cluster;
    const [away, relay] = followers as [Process, Process];
    const { term } = leader.machine.status();
    cluster.cut(away, leader);
    cluster.cut(away, relay);
    cluster.ask(leader, put('missed'));
    cluster.pass(5000);
    expect(cluster.ask(away, put('x'))?.type).toBe('unavailable');
    cluster.link(away, relay);
    cluster.pass(5000);
    expect(cluster.ask(away, put('relayed'))).toMatchObject(DONE);
    expect(keysOf(away)).toEqual(['missed', 'relayed']);
    cluster.link(away, leader);
    cluster.pass(2000);
    expect(away.machine.status()).toMatchObject({ leader: leader.node, term });
  });
});

describe('leases and waits', () => {
  it('expires a lease after its duration, and wakes a waiter on another member', () => {
    const cluster = new Cluster('abcd').init();
    const waiter = cluster.at('d');
    const token = revisionOf(cluster.ask(waiter, acquire('lock')));
    waiter.machine.wait(-1, 'lease', 'lock', token, cluster.now);
    cluster.pass(600);
    cluster.ask(waiter, { type: 'renew', name: 'lock', token });
    cluster.pass(990);
    expect(cluster.results.has(-1)).toBe(false);
    cluster.pass(10);
    expect(cluster.results.has(-1)).toBe(true);
    expect(cluster.ask(waiter, acquire('lock'))).toMatchObject(DONE);
  });

  it('restarts the timers at an election, and wakes the waiters', () => {
    const cluster = new Cluster('abc').init();
    const waiter = cluster.followers[0]!;
    waiter.machine.wait(-1, 'lease', 'lock', revisionOf(cluster.ask(waiter, acquire('lock'))), cluster.now);
    cluster.pass(900);
    cluster.kill(cluster.leader);
    cluster.pass(900);
    expect(cluster.results.has(-1)).toBe(true);
    expect(cluster.ask(waiter, acquire('lock'))).toMatchObject({ isDone: false });
    cluster.pass(800);
    expect(cluster.ask(waiter, acquire('lock'))).toMatchObject(DONE);
  });
});

describe('the waiters of a queue', () => {
  function waiting() {
    const cluster = new Cluster('abcd').init();
    const worker = cluster.at('d');
    const tickets = [-1, -2, -3, -4, -5];
    for (const ticket of tickets) worker.machine.wait(ticket, 'job', 'q', worker.machine.revision, cluster.now);
    cluster.settle();
    return {
      cluster,
      add: (job: string, delayMs = 0) =>
        cluster.submit(worker, { type: 'enqueue', name: 'q', job, value: new Uint8Array(1), delayMs, attemptsMax: 9 }),
      claim: (ttlMs = 60_000) => cluster.ask(worker, { type: 'claim', name: 'q', owner: '', ttlMs }),
      woken: () => tickets.filter((ticket) => cluster.results.has(ticket)),
    };
  }

  it('wake one for each job that is added, falls due or expires', () => {
    const { cluster, add, claim, woken } = waiting();
    add('x');
    add('y');
    add('delayed', 1000);
    cluster.settle();
    expect([claim(), claim(2000)]).toMatchObject([DONE, DONE]);
    cluster.pass(990);
    expect(woken()).toEqual([-1, -2]);
    cluster.pass(10);
    expect(claim()).toMatchObject(DONE);
    cluster.pass(1000);
    expect(claim()).toMatchObject(DONE);
    cluster.pass(1000);
    expect(woken()).toEqual([-1, -2, -3, -4]);
  });

  it('all wake within two heartbeats if the woken one does not claim', () => {
    const { cluster, add, woken } = waiting();
    cluster.answerOf(add('x'));
    expect(woken()).toEqual([-1]);
    cluster.pass(200);
    expect(woken()).toHaveLength(5);
  });
});

describe('voters', () => {
  it('does not make a leaving member a voter, unless it stays after all', () => {
    const cluster = new Cluster('abcd').init();
    const change = { type: 'voters', voters: nodes('abd') } as const;
    cluster.at('d').machine.setLeaving(true);
    cluster.settle();
    expect(cluster.command(cluster.at('c'), change)).toBe('AgreementRefused');
    cluster.at('d').machine.setLeaving(false);
    cluster.settle();
    expect(cluster.command(cluster.at('c'), change)).toBeNull();
  });

  it('names the new runs during a rolling restart', () => {
    const cluster = new Cluster('abc').init();
    for (const node of 'abc') {
      const restarted = cluster.restart(cluster.at(node));
      cluster.pass(1500);
      expect(statesOf(restarted)).toEqual(NAMED);
    }
    cluster.kill(cluster.leader);
    cluster.pass(1000);
    expect(cluster.ask(cluster.leader, put('x'))).toMatchObject(DONE);
  });

  it.each([
    [false, 'unavailable'],
    [true, 'outcome'],
  ])('with trustDisks %s, a restart while another voter is absent gives %s', (trustDisks, type) => {
    const cluster = new Cluster('abc').init(trustDisks);
    const absent = cluster.kill(cluster.at('c'));
    cluster.restart(cluster.at('b'));
    cluster.pass(3000);
    expect(cluster.ask(cluster.at('a'), put('x'))?.type).toBe(type);
    cluster.start('c', absent);
    cluster.pass(3000);
    expect(cluster.ask(cluster.at('a'), put('x'))).toMatchObject(DONE);
  });

  it('gives a wiped voter no vote until an operator names it again', () => {
    const cluster = new Cluster('abc').init();
    cluster.kill(cluster.at('c'));
    const wiped = cluster.start('c');
    cluster.pass(2000);
    expect(statesOf(wiped)).toEqual(['named', 'named', 'wiped']);
    expect(cluster.command(wiped, { type: 'voters', voters: nodes('abc') })).toBeNull();
    expect(statesOf(wiped)).toEqual(NAMED);
  });

  it('makes a clone discard its voting state', () => {
    const cluster = new Cluster('abc').init();
    const original = cluster.at('c');
    const clone = cluster.start('c', original);
    cluster.pass(4000);
    cluster.kill(original);
    cluster.pass(1000);
    expect(statesOf(clone)).toEqual(['named', 'named', 'wiped']);
  });

  it('replaces all voters, and refuses a member that is not connected', () => {
    const cluster = new Cluster('abcdef').init();
    cluster.ask(cluster.leader, put('x'));
    expect(cluster.command(cluster.at('e'), { type: 'voters', voters: nodes('abz') })).toBe('AgreementRefused');
    expect(cluster.command(cluster.at('e'), { type: 'voters', voters: nodes('def') })).toBeNull();
    for (const node of 'abc') cluster.kill(cluster.at(node));
    cluster.pass(1000);
    expect(cluster.ask(cluster.at('d'), read('x'))).toMatchObject(DONE);
    expect(votersOf(cluster.at('f'))).toBe('def');
  });
});

describe('recovery', () => {
  it('shows a voter that promised an interrupted recovery as recovering, until it is repeated', () => {
    const cluster = new Cluster('abcd').init();
    const [c, d] = [cluster.at('c'), cluster.at('d')];
    cluster.ask(d, put('x'));
    d.isDiskStuck = true;
    c.machine.command(-1, { type: 'recover', members: nodes('cd') }, cluster.now);
    cluster.settle();
    cluster.kill(d);
    cluster.restart(c);
    cluster.pass(2000);
    for (const process of cluster.processes) expect(statesOf(process)).toEqual(['named', 'named', 'recovering']);
    expect(cluster.command(cluster.at('a'), { type: 'recover', members: nodes('abc') })).toBeNull();
    for (const process of cluster.processes) expect(statesOf(process)).toEqual(NAMED);
  });

  it('continues from the newest table with higher tokens, and takes back a returning voter as a member', () => {
    const cluster = new Cluster('abcd').init();
    const token = revisionOf(cluster.ask(cluster.leader, acquire('lock', 60_000)));
    const lost = nodes('ab').map((node) => cluster.kill(cluster.at(node)));
    expect(cluster.command(cluster.at('d'), { type: 'recover', members: nodes('cd') })).toBeNull();
    expect(cluster.ask(cluster.at('d'), { type: 'renew', name: 'lock', token })).toMatchObject({
      isDone: false,
      row: { token: -1 },
    });
    for (const process of lost) cluster.start(process.node, process);
    cluster.pass(2000);
    expect(revisionOf(cluster.ask(cluster.at('a'), put('x')))).toBeGreaterThan(2 ** 40);
    expect(votersOf(cluster.at('a'))).toBe('cd');
  });

  it('recovers from a view alone, above a given token', () => {
    const cluster = new Cluster('abc').init();
    cluster.ask(cluster.leader, put('x'));
    const [, , { view }] = nodes('abc').map((node) => cluster.kill(cluster.at(node))) as [Process, Process, Process];
    cluster.start('y', { view });
    const empty = cluster.start('z');
    expect(cluster.command(empty, { type: 'recover', members: nodes('yz'), above: 5 * 2 ** 40 + 7 })).toBeNull();
    expect(cluster.ask(empty, read('x'))).toMatchObject({ row: { version: 6 * 2 ** 40 } });
  });

  it('reports two bootstraps as a conflict, also after a restart, until one is recovered', () => {
    const cluster = new Cluster('ab');
    const [a, b] = cluster.processes as [Process, Process];
    cluster.cut(a, b);
    for (const island of [a, b]) {
      cluster.command(island, { type: 'init', members: [island.node], trustDisks: false });
      cluster.ask(island, put(island.node));
    }
    cluster.ask(b, put('newer'));
    cluster.link(a, b);
    cluster.settle();
    expect(cluster.ask(b, put('x'))).toMatchObject({ type: 'refused', code: 'AgreementConflict' });
    const restarted = cluster.restart(a);
    expect(restarted.machine.status().state).toBe('conflict');
    expect(cluster.command(restarted, { type: 'recover', members: nodes('ab') })).toBeNull();
    expect(cluster.ask(b, put('x'))).toMatchObject(DONE);
    expect([keysOf(b), b.view.rows.size]).toEqual([['a', 'x'], 2]);
  });
});
