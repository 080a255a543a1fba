/**
 * Agreement between real processes. Three members compete for a lock and work on a queue while they are killed, paused,
 * partitioned and started from an old copy of their directory. They report to one recorder, which checks that the lock
 * never had two valid holders and that every acknowledged job was done.
 */
import { cpSync, lstatSync, rmSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { eventually } from '../../../support/eventually.ts';
import type { Event } from '../../../support/processes/member-child.ts';
import { type Member, wireMembers } from '../../../support/processes/member-processes.ts';
import { afterEachTidy, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

type Held = Extract<Event, { type: 'held' }>;

class Recorder {
  readonly held: Held[] = [];
  readonly added = new Set<string>();
  readonly done = new Set<string>();
  readonly errors: string[] = [];

  take(event: Event): void {
    if (event.type === 'held') this.held.push(event);
    else if (event.type === 'error') this.errors.push(event.text);
    else this[event.type].add(event.job);
  }

  /** Resolves when the lock has changed hands a few more times, and more jobs were added and done. */
  async progress(): Promise<void> {
    const counts = (): number[] => [new Set(this.held.map(({ token }) => token)).size, this.added.size, this.done.size];
    const before = counts();
    await eventually(() => {
      for (const [i, count] of counts().entries()) expect(count).toBeGreaterThan((before[i] as number) + 3);
    });
  }
}

/** Returns the moments at which a lease was valid although a later one had begun, or another holder had its token. */
function overlapsIn(held: readonly Held[]): Held[] {
  const inOrder = held.toSorted((one, other) => one.atNs - other.atNs);
  return inOrder.filter(({ token, holder }, i) => {
    const before = inOrder[i - 1];
    return before !== undefined && (token < before.token || (token === before.token && holder !== before.holder));
  });
}

async function startMembers(recorder: Recorder, libraries: readonly string[]): Promise<[Member, Member, Member]> {
  const members = await wireMembers(['a', 'b', 'c'], recorder);
  for (const [i, member] of members.entries()) await member.start(libraries[i]);
  for (const member of members) await eventually(async () => expect((await member.ask('look')).up).toBe(3));
  return members as [Member, Member, Member];
}

const copy = (from: string, to: string): void =>
  cpSync(from, to, { recursive: true, filter: (path) => !lstatSync(path).isSocket() });

describe.skipIf(process.platform === 'win32')('agreement between processes', { timeout: 180_000 }, () => {
  test('the recorder notices two holders', () => {
    const at = (atNs: number, token: number, holder: string): Held => ({ type: 'held', atNs, token, holder });
    expect(overlapsIn([at(3, 2, 'b'), at(1, 1, 'a'), at(2, 1, 'a')])).toEqual([]);
    expect(overlapsIn([at(1, 1, 'a'), at(3, 1, 'a'), at(2, 2, 'b')])).toHaveLength(1);
    expect(overlapsIn([at(1, 1, 'a'), at(2, 1, 'b')])).toHaveLength(1);
  });

  test('kills, pauses, partitions and an old directory give no two holders and lose no job', async () => {
    const recorder = new Recorder();
    const members = await startMembers(recorder, []);
    await members[0].ask('init');
    for (const member of members) await member.ask('compete');
    const restart = async (member: Member): Promise<void> => {
      await member.start();
      await member.ask('compete');
    };
    /** Waits until the table names all three runs, and returns the leader. */
    const healed = async (): Promise<Member> => {
      await recorder.progress();
      return eventually(async () => {
        const reports = await Promise.all(members.map((member) => member.ask('agreement')));
        const leader = members.find(({ id }) => id === reports[0]?.leader) as Member;
        const voters = members.map(() => ({ state: 'named' }));
        for (const report of reports)
          expect(report).toMatchObject({ leader: leader.id, isChangingVoters: false, voters });
        return leader;
      });
    };
    /** Each fault hits a leader that also holds the lock. */
    const victim = async (): Promise<Member> => {
      const leader = await healed();
      await eventually(() => leader.ask('keepLock'));
      return leader;
    };

    const killed = await victim();
    await killed.kill();
    await recorder.progress();
    await restart(killed);

    const paused = await victim();
    paused.signal('SIGSTOP');
    await recorder.progress();
    const old = temporaryDir();
    copy(paused.dir, old);
    paused.signal('SIGCONT');

    // The partition is silent at first, so the old leader keeps its links.
    const isolated = await victim();
    const cables = [...isolated.inbound, ...isolated.outbound];
    for (const cable of cables) cable.freeze();
    await recorder.progress();
    for (const cable of cables) cable.cut();
    for (const cable of cables) cable.mend();

    await healed();
    await paused.kill();
    rmSync(paused.dir, { recursive: true });
    copy(old, paused.dir);
    await restart(paused);

    await victim();
    await Promise.all(members.map((member) => member.kill()));
    for (const member of members) await restart(member);
    await recorder.progress();

    for (const member of members) await member.ask('stopAdding');
    await eventually(() => expect([...recorder.added].filter((job) => !recorder.done.has(job))).toEqual([]));
    expect(overlapsIn(recorder.held)).toEqual([]);
    expect(recorder.errors).toEqual([]);
  });
});
