/** The settings in which law 15 of `testApp` is checked. Each app also has scripts, so that members write too. */
import type { HearsayError } from '../../../src/index.ts';
import type { AppTestOptions } from '../../../src/testing/app/options.ts';
import { type AppTestReport, testApp } from '../../../src/testing/app/test-app.ts';
import { boardApp, type BoardOptions } from './board-app.ts';
import { relatedApp, type RelatedOptions } from './related-app.ts';
import { scriptedApp } from './scripted-app.ts';
import { stockApp, type StockOptions } from './stock-app.ts';
import { trashApp, type TrashOptions } from './trash-app.ts';

type Runs = Pick<AppTestOptions, 'seed' | 'runs' | 'steps' | 'replay'>;
type Setting = (runs: Runs) => Promise<AppTestReport>;

const scenario = 'restore';

const TEAMS: AppTestOptions['spaces'] = {
  'team:1': { ann: 'write', bob: 'write', cat: ['write', 'read'] },
  'team:2': { bob: 'write', cat: ['write', null] },
};

/** A user may have deleted the row. */
const ifPresent = (write: Promise<unknown>): Promise<unknown> =>
  write.catch((error: HearsayError) =>
    ['InvalidRow', 'NotFound'].includes(error.code) ? null : Promise.reject(error),
  );

/** It has no files, because devices do not hold their contents. */
const board =
  (options: BoardOptions, users?: AppTestOptions['users']): Setting =>
  (runs) => {
    const app = boardApp(options);
    const { attach: _, detach: __, ...actions } = app.actions;
    return testApp({
      ...app,
      ...runs,
      scenario,
      actions,
      users: users ?? app.users,
      scripts: {
        add: ({ collections }) => collections.cards.insert({ title: 'From the server', author: 'server' }),
        lock: ({ client, random }) => client.register('locked').set(random.chance(0.3)),
      },
    });
  };

const related =
  (options: RelatedOptions): Setting =>
  (runs) =>
    testApp({
      ...relatedApp(options),
      ...runs,
      scenario,
      scripts: {
        addTask: ({ collections }) => collections.tasks.insert({ author: 'server' }),
        comment: ({ collections }) => ifPresent(collections.comments.insert({ task: 'b', author: 'server' })),
      },
    });

const trash =
  (options: TrashOptions): Setting =>
  (runs) =>
    testApp({
      ...trashApp({ retentionMs: 30 * 86_400_000, ...options }),
      ...runs,
      scenario,
      scripts: {
        addNote: ({ collections }) => ifPresent(collections.notes.insert({ folder: 'x' })),
        deleteNote: ({ collections }) => ifPresent(collections.notes.delete('y-red')),
      },
    });

const shop =
  (options: StockOptions): Setting =>
  (runs) =>
    testApp({ ...stockApp({ hasScripts: true, ...options }), ...runs, scenario });

const tasks =
  (options: RelatedOptions): Setting =>
  (runs) =>
    testApp({ ...scriptedApp(options), ...runs, scenario });

/** Nobody may write everything, so it takes several devices to return a batch. */
const PREFIXES: AppTestOptions['users'] = {
  ann: { write: ['cards/', 'locked'], claims: { role: 'admin' } },
  bob: { write: ['sales/', 'line/', 'sold', 'note'] },
  cat: [{ write: ['cards/'], read: [''] }, { write: ['cards/', 'note'] }],
};

export const TWIN_SETTINGS = {
  tasks: tasks({}),
  board: board({}),
  'board without rules': board({ hasRules: false }),
  'board with prefixes': board({}, PREFIXES),
  'board on three members': board({ members: 3 }),
  'board in a named space': board({ space: 'team:7' }),
  'board in several spaces on two members': board({ spaces: TEAMS, members: 2 }),
  'board in two tabs': board({ tabs: 2, hasRedo: true }),
  'board in the spaces of two tabs': board({ tabs: 2, spaces: TEAMS }),
  relations: related({}),
  'relations without undo': related({ hasUndo: false }),
  trash: trash({}),
  'trash that members purge': trash({ retentionMs: 8_000 }),
  'trash in a space of two members': trash({ space: 'team:7', members: 2 }),
  stocks: shop({}),
  'stocks that are deleted': shop({ stocks: 'deleted' }),
  'stocks in a space of two members': shop({ space: 'team:7', members: 2 }),
} satisfies Record<string, Setting>;
