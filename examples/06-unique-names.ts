/**
 * Three users ask three machines for the same name at the same moment. Exactly one gets it.
 *
 *     npx tsx examples/06-unique-names.ts
 */
import { HearsayError, type Store } from 'hearsay';
import { threeMembers } from './three-members.ts';

/** Safe to repeat: the value says whose name it is. */
async function claimName(store: Store, name: string, user: number): Promise<boolean> {
  const key = store.agreed<{ user: number }>(`name:${name.toLowerCase()}`);
  try {
    return (await key.create({ user })) || (await key.get()).value?.user === user;
  } catch (error) {
    // The name may be ours already. Asking again finds out.
    if (error instanceof HearsayError && error.code === 'OutcomeUnknown') return claimName(store, name, user);
    throw error;
  }
}

const stores = await threeMembers();
const results = await Promise.all(
  stores.map(async (store, user) => {
    const won = await claimName(store, 'Ann', user);
    // Only the name needs agreement. The profile is ordinary data, which can be edited offline.
    if (won) await store.map(`user:${user}`).set('name', 'Ann');
    return won;
  }),
);
console.log('winners:', results.filter(Boolean).length);

const owners = await Promise.all(stores.map(async (store) => (await store.agreed('name:ann').get()).value));
console.log('the owner, on each machine:', JSON.stringify(owners));
await Promise.all(stores.map((store) => store.close()));
