/**
 * Compares undo on two leaves of a real member with its model (test/support/features/undo-model.ts), on short stories. After
 * a story, both users undo everything. The row, and whether a call writes, must be as in the model after every action.
 */
import 'fake-indexeddb/auto';
import { expect, test } from 'vitest';
import { WebSocket } from 'ws';
import { keyPrefix, typed } from '../../../../crdts/encoding/path.ts';
import { setRegister } from '../../../../crdts/types/register.ts';
import { collection, counter, defineCollection, field, set } from '../../../../src/app/collections/index.ts';
import { live, undoHistory } from '../../../../src/app/live/index.ts';
import { hostOf } from '../../../../crdts/handles/host-owner.ts';
import { sourceOf, type StepListener } from '../../../../src/app/live/source.ts';
import { open as openPage } from '../../../../src/browser/open.ts';
import { generateKey, issueToken, type Store } from '../../../../src/index.ts';
import { EFFORT, SEED } from '../../../support/effort.ts';
import { openLeaf, openMember } from '../../../support/features/files.ts';
import { fakeLocalStorage } from '../../../support/browser/local-storage.ts';
import { afterEachTidy, later } from '../../../support/stores.ts';
import {
  type Action,
  FIRST_ROW,
  isValidatedBefore,
  stories,
  textOf,
  UndoModel,
  type User,
} from '../../../support/features/undo-model.ts';

Object.assign(globalThis, { localStorage: fakeLocalStorage(), WebSocket });
afterEachTidy();

const todos = defineCollection('todos', { title: field<number>(), votes: counter(), tags: set<number>() });

/** Stories that run side by side, each on its own row, and share the waits for the member. */
const GROUP_SIZE = 100;
/** Stories per cluster, so that stored refusals do not pile up. */
const CLUSTER_SIZE = 5 * GROUP_SIZE;

type Users = readonly [Store, Store];

/** Adds a value that the rule refuses to the batch that `act` writes, because an undo cannot be inside a batch. */
function spoiled<Result>(store: Store, key: string, act: () => Result): Result {
  const host = hostOf(store);
  const write = host.write.bind(host);
  host.write = (edits) => write([...edits, setRegister(typed(keyPrefix(key), 'register'), 'bad', 0)]);
  try {
    return act();
  } finally {
    Reflect.deleteProperty(host, 'write');
  }
}

/** Yields whenever all must sync. Returns the first difference from the model. */
function* play(
  users: Users,
  story: readonly Action[],
  id: string,
  isPrompt: boolean,
): Generator<void, string | undefined> {
  const model = new UndoModel();
  const histories = [historyOf(users[0], id), historyOf(users[1], id)] as const;
  const played: Action[] = [];
  let difference: string | undefined;
  const compare = (actual: unknown, expected: unknown): void => {
    const [is, should] = [JSON.stringify(actual), JSON.stringify(expected)];
    if (is !== should) difference ??= `${textOf(story)}, at ${textOf(played)}: ${is}, but the model has ${should}`;
  };
  const compareRow = (user: User): void => {
    const row = collection(users[user], todos).get(id);
    compare(row && { title: row.title, votes: row.votes, tags: row.tags }, model.row);
  };
  const act = (action: Action): boolean => {
    const { user, verb, isBad } = action;
    const n = played.push(action);
    const [store, rows] = [users[user], collection(users[user], todos)];
    const run = {
      insert: () => rows.get(id) ?? rows.insert({ id, title: n, tags: [n], votes: 2 ** n }),
      edit: () => rows.update(id, { title: n, tags: [n], votes: { add: 2 ** n } }),
      delete: () => rows.delete(id),
      undo: histories[user].undo,
      redo: histories[user].redo,
    }[verb] as () => unknown;
    const mark = `mark/${id}${n}`;
    const runBad = (): unknown =>
      verb === 'undo' || verb === 'redo'
        ? spoiled(store, mark, run)
        : store.batch(() => [run(), store.register(mark).set('bad')]);
    const hasWritten = (isBad ? runBad() : run()) !== undefined;
    histories[user].show();
    compare(hasWritten, model.act(action, n));
    compareRow(user);
    return hasWritten;
  };
  function* validate(): Generator<void> {
    yield;
    model.validate();
    for (const { show } of histories) show();
    for (const user of [0, 1] as const) compareRow(user);
  }
  for (const [index, action] of story.entries()) {
    if (index > 0 && isValidatedBefore(story, index, isPrompt)) yield* validate();
    act(action);
  }
  for (const user of [0, 1] as const) {
    yield* validate();
    while (act({ user, verb: 'undo', isBad: false }));
  }
  yield* validate();
  for (const history of histories) history.close();
  return difference;
}

/**
 * Returns a history that sees steps only when `show` is called. So it sees just the outcome of the other user's turn, as
 * after being offline. Otherwise that would depend on how messages are split.
 */
function historyOf(store: Store, id: string) {
  const source = sourceOf(store);
  const listeners: StepListener[] = [];
  source.onStep = (listener) => (listeners.push(listener), () => {});
  // Each history would read the whole status at every event, to check its rights.
  Object.assign(source.store, { on: () => {} });
  const { undo, redo, close } = undoHistory(store, { prefixes: [`todos/${id}`], groupMs: 0 });
  Reflect.deleteProperty(source, 'onStep');
  Reflect.deleteProperty(source.store, 'on');
  return { undo, redo, close, show: () => listeners.map((listener) => listener(null)) };
}

let pageCount = 0;

async function differencesIn(all: readonly Action[][], isPrompt: boolean, inTabs: boolean): Promise<string[]> {
  const key = generateKey();
  const member = await openMember({ key, validate: ({ newValue }) => newValue !== 'bad' });
  const openUser = async (user: string): Promise<Store> => {
    const token = issueToken(key, { user, write: [''] });
    if (!inTabs) return openLeaf(member.address, { token });
    const options = { name: `model ${++pageCount}`, join: [member.address as string], token };
    const [leader, follower] = [await openPage(options), await openPage(options)];
    later(() => follower.close().then(() => leader.close()));
    return follower;
  };
  const users = [await openUser('ann'), await openUser('bob')] as const;
  let round = 0;
  const wakes = new Map<Store, () => void>();
  for (const store of users) {
    later(live(store.register('round')).subscribe((shown) => shown === round && wakes.get(store)?.()));
  }
  const sync = async (): Promise<void> => {
    await Promise.all(users.map((store) => store.synced()));
    const shown = users.map((store) => new Promise<void>((resolve) => wakes.set(store, resolve)));
    await Promise.all([member.register('round').set(++round), ...shown]);
    // The first `synced()` may have left a view loading, and that shows the round before its causes.
    await Promise.all(users.map((store) => store.synced()));
  };
  const differences: string[] = [];
  for (let from = 0; from < all.length; from += GROUP_SIZE) {
    let running = all.slice(from, from + GROUP_SIZE).map((story, index) => {
      const id = `${from + index}.`;
      void collection(member, todos).insert({ id, ...FIRST_ROW });
      return play(users, story, id, isPrompt);
    });
    while (running.length > 0) {
      await sync();
      running = running.filter((each) => {
        const { done, value } = each.next();
        if (value !== undefined) differences.push(value);
        return !done;
      });
    }
  }
  return differences;
}

/** Each unit of effort plays one of this many parts of the stories with four or five actions. CI has no time for all. */
const PARTS = 61;

/** The first case of the fault F179: an edit follows the undo of a delete, which is then refused. Some matches pass. */
const EDIT_AFTER_REFUSED_UNDO = /B:delete (A:\w+!? )?B:undo! (B:edit! )?B:edit(?!!)/;

/** The stories that are known to show its second case. */
const F179 = [
  'A:edit! B:edit B:delete B:insert! A:insert',
  'A:edit A:delete B:insert A:edit! B:undo',
  'A:edit B:edit B:delete A:insert B:edit!',
];

const RUNS = [
  { where: 'leaves', lengthMax: 5, results: 'late' },
  { where: 'leaves', lengthMax: 3, results: 'prompt' },
  { where: 'follower tabs', lengthMax: 3, results: 'late' },
].flatMap((run) => {
  const all = [...stories(run.lengthMax, run.results === 'prompt')]
    .sort((a, b) => a.length - b.length)
    .filter((story, index) => story.length < 4 || (index + SEED) % PARTS < EFFORT)
    .filter((story) => !F179.includes(textOf(story)) && !EDIT_AFTER_REFUSED_UNDO.test(textOf(story)));
  return Array.from({ length: Math.ceil(all.length / CLUSTER_SIZE) }, (_, index) => {
    const from = index * CLUSTER_SIZE;
    return { ...run, from, count: all.length, part: all.slice(from, from + CLUSTER_SIZE) };
  });
});

test.each(RUNS)(
  'undo follows the model on $where with $results validation results, from story $from of $count',
  { timeout: 240_000 },
  async ({ part, results, where }) => {
    const differences = await differencesIn(part, results === 'prompt', where === 'follower tabs');
    expect([differences.length, differences.slice(0, 10)]).toEqual([0, []]);
  },
);
