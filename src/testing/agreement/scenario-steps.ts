/** The steps that most scenarios need. */
import type { Answer, Operation } from '../../core/protocol/agreement.ts';
import { failure } from '../kit/failure.ts';
import type { Member } from './member.ts';
import type { World } from './world.ts';

export type Six = [Member, Member, Member, Member, Member, Member];

export function start(world: World, count: number): Six {
  return Array.from({ length: count }, () => world.addMember()) as Six;
}

/** Returns the leader, then the other voters, then the other members. */
export async function found(world: World, count = 3, voterCount = 3, trustDisks = false): Promise<Six> {
  const members = start(world, count);
  await world.found(members.slice(0, voterCount), trustDisks);
  await world.sleep(200);
  const leader = world.leader() ?? failure('NoService', 'The cluster serves, but has no leader.');
  return [leader, ...members.filter((member) => member !== leader)] as Six;
}

export function expect(holds: boolean, code: string, message: string): void {
  if (!holds) failure(code, message);
}

/** Retries with new requests until one has an outcome. */
export async function must(world: World, member: Member, operation: Operation): Promise<Answer & { type: 'outcome' }> {
  for (let tries = 0; tries < 50; tries++) {
    const answer = await world.try(member, operation);
    if (answer.type === 'outcome') return answer;
    await world.sleep(100);
  }
  return failure('NoService', `${member.node} does not answer although it reaches a quorum.`);
}
