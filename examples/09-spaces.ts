/**
 * Three members keep two copies of each space. Any member can open any space.
 *
 *     npx tsx examples/09-spaces.ts
 */
import { open, type Store } from 'hearsay';

const first = await open({ storage: 'memory', listen: { port: 0 } });
const members: Store[] = [first];
while (members.length < 3) {
  const member = await open({ storage: 'memory', listen: { port: 0 }, join: [first.address as string] });
  await member.ready();
  members.push(member);
}
await first.spaces.enable({ copies: 2 });

for (const name of ['team:blue', 'team:red']) {
  const team = await first.space(name);
  await team.with({ w: 'quorum' }).set('people').add('ada');
  await team.close();
}

// A member that does not hold the space fetches a guest copy.
const blue = await (members[2] as Store).space('team:blue');
console.log([...blue.set('people').values()]);
await blue.close();

console.log(first.spaces.where('team:blue').holders.length, 'holders');
await first.spaces.delete('team:red');
console.log((await first.spaces.list({ prefix: 'team:' })).names);

await Promise.all(members.map((member) => member.close()));
