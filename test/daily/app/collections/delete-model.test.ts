/**
 * Plays short stories of test/support/features/delete-model.ts on two leaves of a real member, and checks its law. Then both users
 * undo everything, and the first rows must be back. Only an undo that says so may leave one in the trash.
 */
import { expect, test } from 'vitest';
import { hasCode } from '../../../../crdts/errors/error.ts';
import { refusedWrites } from '../../../../src/app/accounts/index.ts';
import { collection, defineCollection, ref, rowRules, unique } from '../../../../src/app/collections/index.ts';
import { type UndoHistory, undoHistory } from '../../../../src/app/live/index.ts';
import { generateKey, issueToken, type Store, type Write } from '../../../../src/index.ts';
import {
  FIRST_ROWS,
  type Step,
  type Story,
  stepsOf,
  stories,
  textOf,
  type Verb,
  violationsOf,
} from '../../../support/features/delete-model.ts';
import { EFFORT, SEED } from '../../../support/effort.ts';
import { openLeaf, openProxied } from '../../../support/features/files.ts';
import { startProxy } from '../../../support/network/proxy.ts';
import { afterEachTidy, later, tidy, until } from '../../../support/stores.ts';

afterEachTidy();

/** Stories that share a cluster, each under its own prefix. */
const GROUP_SIZE = 25;

function define() {
  const cascade = { onDelete: 'cascade' } as const;
  const projects = defineCollection('projects', { name: unique(''), author: '' });
  const labels = defineCollection('labels', { author: '' });
  const tasks = defineCollection('tasks', { project: ref(projects, cascade), author: '' });
  const comments = defineCollection('comments', { task: ref(tasks, cascade), author: '' });
  const links = defineCollection('links', { task: ref(tasks, cascade), label: ref(labels, cascade), author: '' });
  return { projects, labels, tasks, comments, links };
}
type Schema = ReturnType<typeof define>;

/** Nobody may insert a row in another user's name, so a restore must not be validated as an insert. */
const rulesOf = (schema: Schema) =>
  Object.values(schema).map((definition) =>
    rowRules(definition as Schema['labels'], {
      insert: ({ user, after }) => after.author === user,
      update: () => true,
      delete: () => true,
      restore: () => true,
    }),
  );

const nameOf = (row: string) => (/^(old|new|own)/.test(row) ? 'projects' : `${row.replace(/\d/, '')}s`) as keyof Schema;

/** The rows of one story on one replica. */
class Board {
  readonly store: Store;
  readonly prefix: string;
  readonly #tables;

  constructor(store: Store, schema: Schema, prefix: string) {
    this.store = store;
    this.prefix = prefix;
    const open = <Name extends keyof Schema>(name: Name) =>
      collection(store, (schema[name] as Schema['labels']).under(prefix));
    this.#tables = Object.fromEntries(Object.keys(schema).map((name) => [name, open(name as keyof Schema)]));
  }

  insert(id: string, author: string, [parent, label]: readonly (string | undefined)[]): Write {
    const fields = { projects: { name: id.replace(/\d/, '') }, labels: {}, tasks: { project: parent } };
    const values = { comments: { task: parent }, links: { task: parent, label }, ...fields }[nameOf(id)];
    return this.#tables[nameOf(id)]!.insert({ id, author, ...values });
  }

  play({ user, op, row, parent }: Step): Write {
    const table = this.#tables[nameOf(row)]!;
    if (op === 'insert') return this.insert(row, 'AB'[user]!, [parent]);
    return op === 'move' ? table.update(row, { project: parent } as object) : table[op as 'delete'](row);
  }

  get shown(): Set<string> {
    return new Set(Object.values(this.#tables).flatMap((table) => table.query().ids.get()));
  }

  /** Restores all that can be, parents first. */
  restoreAll(): void {
    for (const table of Object.values(this.#tables))
      for (const { row } of table.trashed.get())
        try {
          void table.restore(row.id);
        } catch (error) {
          if (!hasCode(error, ['InvalidRow'])) throw error;
        }
  }

  get listed(): Set<string> {
    return this.#listedWith('');
  }

  /** The rows of the batches that were refused because a project's name is taken. */
  get clashing(): Set<string> {
    return this.#listedWith('another row has this value');
  }

  #listedWith(text: string): Set<string> {
    const keys = refusedWrites(this.store)
      .get()
      .flatMap(({ key, reason }) => (reason.includes(text) ? key : []));
    return new Set(keys.filter((key) => key.startsWith(this.prefix)).map((key) => key.split('/').at(-1)!));
  }
}

/** An undo throws or skips its row if the parent is missing or the name is taken. The row then stays in the trash. */
function undo(history: UndoHistory): 'done' | 'failed' | 'nothing left' {
  try {
    const write = history.undo();
    return write === undefined ? 'nothing left' : write.skipped.length > 0 ? 'failed' : 'done';
  } catch (error) {
    if (hasCode(error, ['InvalidRow'])) return 'failed';
    throw error;
  }
}

/** Returns the violations, each with its story. */
async function playAll(group: readonly Story[], hasRules: boolean): Promise<string[]> {
  const [key, schema] = [generateKey(), define()];
  const { member, proxy } = await openProxied({ key, validate: hasRules ? rulesOf(schema) : undefined });
  // The leaves learn this address, and would use it while their own lines are cut.
  proxy.cut();
  const lines = [await startProxy(member.port!), await startProxy(member.port!)];
  for (const line of lines) later(() => line.close());
  const boardsOn = (store: Store): Board[] => group.map((_, at) => new Board(store, schema, `${at}/`));
  const onMember = boardsOn(member);
  for (const board of onMember) for (const [id, parents] of FIRST_ROWS) void board.insert(id, 'C', parents);
  await member.flush();
  const leaves: Store[] = [];
  for (const [user, { url }] of lines.entries())
    leaves.push(await openLeaf(url, { token: issueToken(key, { user: 'AB'[user]!, write: [''] }) }));
  const settle = async (): Promise<void> => {
    for (const leaf of leaves) await leaf.synced();
    // `synced` covers only what the member has advertised.
    for (const leaf of leaves) await leaf.refresh('', { isPrefix: true, r: 'all' });
    for (const leaf of leaves) await leaf.synced();
  };
  const boards = leaves.map(boardsOn);
  const histories = boards.map((own) =>
    own.map(({ store, prefix }) => undoHistory(store, { prefixes: [prefix], groupMs: 0 })),
  );

  for (const line of lines) line.cut();
  await until(() => leaves.every((leaf) => leaf.status().links.length === 0));
  const played = group.map(({ turns }, at) =>
    ([0, 1] as const).flatMap((user) =>
      stepsOf(user, turns[user])!.map((step) => ({
        step,
        write: step.op === 'undo' ? histories[user]![at]!.undo()! : boards[user]![at]!.play(step),
      })),
    ),
  );
  for (const [user, line] of lines.entries()) {
    line.mend();
    await leaves[user]!.synced();
  }
  await settle();

  const found: string[] = [];
  for (const [at, story] of group.entries()) {
    const refused = new Set<Step>();
    for (const { step, write } of played[at]!)
      await (await write).replicated({ copies: 1 }).catch(() => refused.add(step));
    const steps = played[at]!.map(({ step }) => step);
    const { shown } = onMember[at]!;
    const violations = violationsOf({
      steps,
      refused,
      shown,
      listed: [boards[0]![at]!.listed, boards[1]![at]!.listed],
    });
    if (boards.some((own) => [...own[at]!.shown].join() !== [...shown].join())) violations.push('the replicas differ');
    found.push(...violations.map((text) => `${textOf(story)} ${text}`));
  }

  const failed = new Set<number>();
  for (let isDone = false; !isDone; ) {
    isDone = true;
    for (const own of histories) {
      for (const [at, history] of own.entries()) {
        const result = undo(history);
        if (result === 'failed') failed.add(at);
        if (result !== 'nothing left') isDone = false;
      }
      await settle();
    }
  }
  for (const [at, story] of group.entries()) {
    if (failed.has(at)) onMember[at]!.restoreAll();
    const { shown } = onMember[at]!;
    // One user's project can hold the name that the other's undo needs. That undo throws, or is listed as unsaved.
    const isNameShared = story.turns.every((turn) => turn.includes('move to own'));
    const isTold = isNameShared && (failed.has(at) || boards.some((own) => own[at]!.clashing.size > 0));
    const lost = story.turns.flat().includes('purge old')
      ? []
      : [...FIRST_ROWS.keys()].filter((row) => !shown.has(row) && !isTold);
    if (lost.length > 0) found.push(`${textOf(story)} after undoing everything, ${lost.join()} is lost`);
  }
  await tidy();
  return found;
}

/** All stories of up to two verbs. Each unit of effort adds a tenth of those with three, and a 200th of those with four. */
function chosen(): Story[] {
  const strideOf = ({ turns }: Story): number => [10, 200][turns.flat().length - 3] ?? 1;
  return stories(4).filter((story, at) => (at * 7 + SEED) % strideOf(story) < EFFORT);
}

test.each([true, false])('a delete takes only what its author meant (rules: %s)', async (hasRules) => {
  const all = chosen();
  const found: string[] = [];
  for (let at = 0; at < all.length; at += GROUP_SIZE)
    found.push(...(await playAll(all.slice(at, at + GROUP_SIZE), hasRules)));
  expect(found).toEqual([]);
});

test.each([true, false])('a move or an undo that meets a purge is listed (rules: %s)', async (hasRules) => {
  const purge = ['delete old', 'purge old'] as const;
  const group: Story[] = [
    { turns: [purge, ['move to new']] },
    { turns: [purge, ['delete task', 'undo']] },
    { turns: [['delete old', 'undo'], purge] },
  ];
  expect(await playAll(group, hasRules)).toEqual([]);
});

test('a delete falls with the undo of a move that was made in the same commit', async () => {
  expect(await playAll([{ turns: [['delete old'], ['move to own', 'undo', 'delete own']] }], true)).toEqual([]);
});

test.each<[string, Verb[]]>([
  ['once', ['move to new', 'delete new', 'undo', 'delete old']],
  ['twice', ['move to new', 'delete new', 'undo', 'delete new', 'undo', 'delete old']],
  ['after another delete', ['move to new', 'delete new', 'delete old', 'undo', 'undo', 'delete old']],
])('a delete falls with the refused move of a row that was deleted and brought back %s', async (_, verbs) => {
  expect(await playAll([{ turns: [['delete new'], verbs] }], true)).toEqual([]);
});

test('a project stays if the move into it is refused, and its delete was undone', async () => {
  expect(await playAll([{ turns: [['delete old'], ['move to new', 'delete new', 'undo']] }], true)).toEqual([]);
});

test.each([true, false])('undoing a restore and its delete beats a concurrent delete (rules: %s)', async (hasRules) => {
  const restored = ['delete old', 'restore old'] as const;
  const group: Story[] = [{ turns: [restored, ['delete old']] }, { turns: [['delete old'], restored] }];
  expect(await playAll(group, hasRules)).toEqual([]);
});

test("the undo of a delete fails visibly while another user's project has its name", async () => {
  const story: Story = {
    turns: [
      ['move to own', 'delete own'],
      ['move to own', 'delete new'],
    ],
  };
  expect(await playAll([story], true)).toEqual([]);
});
