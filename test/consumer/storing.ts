/**
 * Which values the types accept for storing. test/daily/project/package.test.ts compiles this program against the installed
 * package, and runs it. Each `@ts-expect-error` marks a value that cannot be stored, so compilation fails if the types
 * accept it.
 */
import { open, type RegisterHandle, type Storable, type Value, type Write } from 'hearsay';
import { Client } from 'hearsay/client';
import { actorFrom, Replica } from 'hearsay/crdts';
import { testConvergence } from 'hearsay/testing';

interface Todo {
  title: string;
  done?: boolean;
  due: Date | undefined;
  photo: Uint8Array | null;
  tags: readonly string[];
  steps: Todo[];
  place: { at: Point };
}
interface Point {
  x: number;
  y: bigint;
}
type Brand = string & { readonly brand: 'id' };

const todo: Todo = {
  title: 'tea',
  due: undefined,
  photo: Uint8Array.of(1, 2),
  tags: ['home'],
  steps: [
    { title: 'water', done: true, due: new Date(0), photo: null, tags: [], steps: [], place: { at: { x: 1, y: 2n } } },
  ],
  place: { at: { x: 0.5, y: -1n } },
};

const store = await open({ storage: 'memory' });
const replica = new Replica({ actor: actorFrom(new Uint8Array(8)), nowMs: Date.now });
const client = new Client('http://127.0.0.1:1');

/** An app's own generic code over interfaces, and code that was written for `Value` alone. */
async function keep<T extends Storable<T>>(key: string, value: T): Promise<T | undefined> {
  await store.register<T>(key).set(value);
  return store.register<T>(key).get();
}
const keepValue = <T extends Value>(key: string, value: T): Write => store.register<T>(key).set(value);
const handle: RegisterHandle<Write, Todo> = store.register('a');

// Taken, wherever a value is written.
await handle.set(todo);
await keep('b', [todo]);
await keepValue('c', { a: [1, null], b: undefined });
await store.register<Record<string, Todo> | 'none'>('d').set({ tea: todo });
await store.register<Brand>('e').set('x' as Brand);
await store.register('f').set({ anything: [true] });
await store.set<Point>('points').add({ x: 1, y: 1n });
await store.map('m').set('todo', todo);
await store.map('m').field('other').register<Todo>().set(todo);
await store.key('k').set<Todo>().add(todo);
await store.batch((batch) => batch.register<Todo>('g').set(todo));
await store.with({ w: 1 }).register<Todo>('h').set(todo);
await (await store.session()).set<Todo>('i').add(todo);
replica.register<Todo>('a').set(todo);
replica.set<Point>('points').add({ x: 1, y: 1n });
export const requests = [
  (): unknown => client.register<Todo>('a').set(todo),
  (): unknown => client.set<Todo>('a').add(todo),
  (): unknown => client.map('a').set('todo', todo),
  (): unknown => client.session().key('a').register<Todo>().set(todo),
];
testConvergence({
  actions: { add: (each) => each.register<Todo>('a').set(todo) },
  read: (each): { first: Todo | null } => ({ first: each.register<Todo>('a').get() ?? null }),
  invariant: ({ first }) => first === null || first.title === 'tea',
  runs: 1,
});

const back = store.map('m').field('other').register<Todo>().get();
if (back?.steps[0]?.place.at.y !== 2n || back.photo?.[1] !== 2) throw new Error('it does not come back as it was');

interface WithMethod {
  run(): void;
}
interface Deep {
  list: { callback?: () => void }[];
}
class Account {
  balance = 0;
  deposit(amount: number): void {
    this.balance += amount;
  }
}

/** Refused by the types. What is written here all the same is refused by the store. */
const refused: readonly (() => unknown)[] = [
  // @ts-expect-error a function
  () => store.register('x').set(() => 1),
  // @ts-expect-error a symbol
  () => store.register('x').set(Symbol('x')),
  // @ts-expect-error undefined, where it is not a field that is left out
  () => store.register('x').set(undefined),
  // @ts-expect-error an undefined element
  () => store.register('x').set([undefined]),
  // @ts-expect-error a Map
  () => store.register('x').set(new Map([['a', 1]])),
  // @ts-expect-error an instance of a class
  () => store.register<Account>('x').set(new Account()),
  // @ts-expect-error a Set, as an element
  () => store.set<Set<string>>('x').add(new Set()),
  // @ts-expect-error a function in a field of a map
  () => store.map('x').set('y', { run: () => 1 }),
  // @ts-expect-error an interface with a method
  () => store.register<WithMethod>('x').set({ run: () => {} }),
  // @ts-expect-error a function deep inside
  () => store.register<Deep>('x').set({ list: [{ callback: () => {} }] }),
  // @ts-expect-error a list with gaps, of an interface
  () => keep<(Point | undefined)[]>('x', [undefined]),
  // @ts-expect-error a batch is no other
  () => store.batch((batch) => batch.register<Account>('x').set(new Account())),
  // @ts-expect-error nor is a replica in memory
  () => replica.register<Account>('x').set(new Account()),
];
for (const write of refused) {
  const code = await Promise.resolve()
    .then(write)
    .then(
      () => 'taken',
      (error: { code?: string }) => error.code,
    );
  if (code !== 'InvalidValue') throw new Error(`${write.toString()}: ${code}`);
}

// @ts-expect-error an instance of a class, sent to a node
export const sent = (): unknown => client.register<Account>('x').set(new Account());
// @ts-expect-error a function, sent to a node
export const sentToMap = (): unknown => client.map('x').set('y', () => 1);
// @ts-expect-error what is unknown may be anything
export const unknowns = (): unknown => store.register<unknown>('x');
// @ts-expect-error a register of text holds text
export const numbers = (): unknown => store.register<string>('x').set(1);

await store.close();
console.log('what the types take is stored');
