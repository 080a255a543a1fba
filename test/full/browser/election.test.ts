/** The election of the leader tab, when a tab is slow to become a follower. The test decides when each `follow` resolves. */
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { Election } from '../../../src/browser/tabs/election.ts';
import { FakeLocks } from '../../support/browser/locks.ts';

beforeEach(() => {
  vi.useFakeTimers({ toFake: ['performance', 'setInterval', 'clearInterval'] });
  vi.stubGlobal('navigator', { locks: new FakeLocks() });
});

afterEach(() => {
  vi.useRealTimers();
  vi.unstubAllGlobals();
});

/** The fake locks use only microtasks, so they are idle after one turn of the event loop. */
const locksIdle = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

async function openTab() {
  const roles: string[] = [];
  const unfinishedFollows: (() => void)[] = [];
  const election = new Election({
    name: 'store',
    ask: () => {},
    isWaiting: () => false,
    lead: () => void roles.push('leader'),
    follow: () => {
      roles.push('follower');
      return new Promise((resolve) => unfinishedFollows.push(resolve));
    },
    denied: () => void roles.push('denied'),
  });
  onTestFinished(() => election.end());
  await election.begin();
  const finishOldestFollow = (): Promise<void> => {
    unfinishedFollows.shift()?.();
    return locksIdle();
  };
  return { election, roles, finishOldestFollow };
}

/** `slow` steals the lock from a silent leader before its own `follow` has resolved. `queued` waits for the lock. */
async function stealBeforeFollowResolves() {
  await openTab();
  const slow = await openTab();
  const queued = await openTab();
  await queued.finishOldestFollow();
  const now = vi.spyOn(performance, 'now').mockReturnValue(performance.now() + 60_000);
  slow.election.free();
  now.mockRestore();
  await locksIdle();
  expect(slow.roles).toEqual(['follower', 'leader']);
  return { slow, queued };
}

test('a tab keeps the lock that it took before its `follow` resolved', async () => {
  const { slow, queued } = await stealBeforeFollowResolves();
  await slow.finishOldestFollow();
  expect(queued.roles).toEqual(['follower']);
  expect(slow.roles).toEqual(['follower', 'leader']);
});

test('a leader that yields keeps the lock until its latest `follow` resolves', async () => {
  const { slow, queued } = await stealBeforeFollowResolves();
  slow.election.yield();
  await slow.finishOldestFollow();
  expect(queued.roles).toEqual(['follower']);
  await slow.finishOldestFollow();
  expect(queued.roles).toEqual(['follower', 'leader']);
});

test('a tab whose `follow` resolves while it is frozen queues for the lock only when it resumes', async () => {
  const leader = await openTab();
  const frozen = await openTab();
  frozen.election.freeze();
  await frozen.finishOldestFollow();
  leader.election.end();
  await locksIdle();
  expect(frozen.roles).toEqual(['follower']);
  frozen.election.resume();
  await locksIdle();
  expect(frozen.roles).toEqual(['follower', 'leader']);
});
