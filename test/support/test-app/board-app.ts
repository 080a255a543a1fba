/**
 * An app that uses every feature at once, for `testApp`: rows, counters, sets, a manual order, undo, a document, a file,
 * rules that read data, a quota, two versions of the schema, and rights that change.
 */
import * as Y from 'yjs';
import { z } from 'zod';
import { withheldWrites } from '../../../src/app/accounts/index.ts';
import { counter, defineCollection, rowRules, schemaRule, set, storedAs } from '../../../src/app/collections/index.ts';
import { HearsayProvider, refusedDocument, refusedPassages } from '../../../src/app/documents/yjs.ts';
import { filesOf } from '../../../src/app/files/index.ts';
import type { ReadingRule, Space, Store } from '../../../src/index.ts';
import type { AppAction, AppDevice, AppTestOptions, UserRights } from '../../../src/testing/app/options.ts';
import { type AppTestReport, testApp } from '../../../src/testing/app/test-app.ts';
import type { Random } from '../../../src/testing/kit/random.ts';
import { excuseAll } from './excuses.ts';
import { relatedApp, type RelatedOptions } from './related-app.ts';
import { scriptedApp } from './scripted-app.ts';
import { stockApp, type StockOptions } from './stock-app.ts';
import { trashApp, type TrashOptions } from './trash-app.ts';

const common = {
  title: z.string().trim().min(1),
  author: z.string(),
  cents: z
    .number()
    .default(5)
    .transform((euros) => euros * 100),
  createdMs: z.number().default(() => Date.now()),
  votes: counter(),
  tags: set(z.string().transform((tag) => `#${tag}`)),
};
const cards = defineCollection(
  'cards',
  { ...common, state: z.enum(['open', 'done', 'blocked']).default('open'), details: storedAs('notes', '') },
  { isOrdered: true },
);
/** It lacks the state `blocked`, and has a field that was removed later. */
const oldCards = defineCollection(
  'cards',
  { ...common, state: z.enum(['open', 'done']).default('open'), notes: '', colour: 'white' },
  { isOrdered: true },
);
const sales = defineCollection('sales', { receipt: z.string() });

const VOTES_MAX = 6;

const cardRules = rowRules(cards, {
  insert: ({ after, user, claims }) => claims['role'] === 'admin' || after.author === user || 'Not your card.',
  update: ({ before, after }) => after.votes <= Math.max(VOTES_MAX, before.votes) || 'Too many votes.',
  delete: ({ before, user, claims }) => claims['role'] === 'admin' || before.author === user || 'Not your card.',
});

const noSpam: ReadingRule = ({ newValue }) => typeof newValue !== 'string' || !newValue.includes('spam') || 'No spam.';

const unlessLocked: ReadingRule = ({ key, token }, reader) =>
  key === 'locked' ||
  token?.claims?.['role'] === 'admin' ||
  reader.register('locked').get() !== true ||
  'The board is locked.';

const textOf = (random: Random, length: number): string => Buffer.from(random.bytes(length / 2)).toString('hex');
const titleOf = (random: Random): string => `${random.chance(0.15) ? 'spam' : 'card'} ${random.int(1_000)} `;

interface Editor {
  provider: HearsayProvider;
  /** The files that this run of the app has stored, and not deleted since. */
  readonly files: Set<string>;
}

function openNote(store: Store | Space, random: Random): HearsayProvider {
  const doc = new Y.Doc();
  doc.clientID = random.int(2 ** 32);
  return new HearsayProvider(store, 'note', doc).on('error', () => {});
}

type Current = { readonly cards: typeof cards; readonly sales: typeof sales };
type Previous = { readonly cards: typeof oldCards };
type Device = AppDevice<Current, Editor>;

/** Calls `action` with a random card, if there is one. */
const withCard =
  (action: (device: Device, card: { readonly id: string }) => unknown): AppAction<Current, Editor> =>
  (device) => {
    const all = device.collections.cards.query().get();
    return all.length === 0 ? undefined : action(device, device.random.pick(all));
  };

const vote = withCard(({ collections, random }, { id }) =>
  collections.cards.update(id, { votes: { add: random.pick([-1, 1, 2, 5]) } }),
);

const rowActions: Record<string, AppAction<Current, Editor>> = {
  add: ({ collections, user, random }) =>
    collections.cards.insert({ title: titleOf(random), author: user, tags: ['new'], votes: random.int(2) }),
  rename: withCard(({ collections, random }, { id }) => collections.cards.update(id, { title: titleOf(random) })),
  block: withCard(({ collections, random }, { id }) =>
    collections.cards.update(id, { state: 'blocked', details: textOf(random, random.pick([8, 6_000])) }),
  ),
  vote,
  tag: withCard(({ collections, random }, { id }) =>
    collections.cards.update(id, { tags: { [random.pick(['add', 'remove'])]: [random.pick(['new', 'red'])] } }),
  ),
  move: withCard(({ collections }, { id }) => collections.cards.move(id, { after: null })),
  remove: withCard(({ collections }, { id }) => collections.cards.delete(id)),
  lock: ({ space: store, random }) => store.register('locked').set(random.chance(0.4)),
  sell: ({ space: store, collections, random }) =>
    store.batch(() => {
      const { id } = collections.sales.insert({ receipt: textOf(random, 3_000) });
      store.register(`line/${id}`).set(textOf(random, 3_000));
      store.counter('sold').add(1);
    }),
};

const type: AppAction<Current, Editor> = async ({ space: store, state, random, expectSaved }) => {
  const word = `[${random.int(1e6)}]`;
  if (state.provider.refusal !== null) state.provider = openNote(store, random);
  const { provider } = state;
  provider.doc.getText().insert(0, word);
  await provider.saved();
  expectSaved(`the word ${word}`, (member, device) => {
    const doc = new Y.Doc();
    new HearsayProvider(member, 'note', doc).destroy();
    if ([doc, refusedDocument(device, 'note')].some((each) => each?.getText().toJSON().includes(word))) return true;
    // A user who may not read the document gets only the bytes of their own edits.
    const isReadable = device.status().signIn?.read.includes('') === true;
    const withheld = withheldWrites(device).get();
    if (isReadable) return false;
    if (refusedPassages(device, 'note').some((passage) => passage.includes(word))) return true;
    return withheld.some(({ value }) => value instanceof Uint8Array && Buffer.from(value).includes(word));
  });
};

const attach: AppAction<Current, Editor> = async ({ space: store, state, random, expectSaved }) => {
  const [key, text] = [`files/${random.int(1e6)}`, textOf(random, random.pick([100, 80_000]))];
  await filesOf(store).put(key, new Blob([text]));
  state.files.add(key);
  expectSaved(
    `the file ${key}`,
    async (member, device) => {
      const withheld = await filesOf(device as Store).withheld();
      if (withheld.some((each) => each.key === key)) return true;
      const file = await filesOf(member as Store).get(key);
      return file === undefined ? !state.files.has(key) : (await file.text()) === text;
    },
    key,
  );
};

const detach: AppAction<Current, Editor> = ({ space: store, state: { files } }) => {
  const [key] = files;
  return key !== undefined && files.delete(key) && filesOf(store).delete(key);
};

export interface BoardOptions extends Pick<AppTestOptions, 'tabs' | 'faults' | 'hasRedo' | 'scenario'> {
  readonly space?: string;
  readonly spaces?: AppTestOptions['spaces'];
  readonly members?: number;
  /** Without rules there is no quota either, so members validate nothing. */
  readonly hasRules?: boolean;
  readonly hasUndo?: boolean;
  /** Users only vote, so a refused step is often the latest one. */
  readonly isOnlyVoting?: boolean;
  /** Users only edit and delete cards, so the two often meet. */
  readonly isOnlyEditing?: boolean;
  /** Runs the app of scripted-app.ts instead. */
  readonly hasScripts?: boolean;
  /** Runs the app of related-app.ts instead. */
  readonly relations?: NonNullable<RelatedOptions['relations']>;
  /** Runs the app of stock-app.ts instead. */
  readonly stocks?: NonNullable<StockOptions['stocks']>;
  /** Runs the app of trash-app.ts instead. */
  readonly trash?: NonNullable<TrashOptions['trash']>;
}

type Runs = Pick<AppTestOptions, 'seed' | 'runs' | 'steps' | 'replay'>;

const EDITING: Partial<AppTestOptions<Current, Editor, Previous>> = {
  previous: undefined,
  actions: Object.fromEntries(
    Object.entries(rowActions).filter(([name]) => ['rename', 'vote', 'tag', 'remove'].includes(name)),
  ),
  setup: ({ collections }) =>
    Promise.all(['a', 'b', 'c', 'd'].map((id) => collections.cards.insert({ id, title: id, author: 'ann', votes: 1 }))),
};

export const testBoard = (options: BoardOptions, runs: Runs): Promise<AppTestReport> =>
  play(options, runs).then(excuseAll);

function play(options: BoardOptions, runs: Runs): Promise<AppTestReport> {
  if (options.stocks !== undefined) return testApp({ ...stockApp(options), ...runs });
  if (options.hasScripts) return testApp({ ...scriptedApp(options), ...runs });
  if (options.trash !== undefined) return testApp({ ...trashApp(options), ...runs });
  if (options.relations !== undefined) return testApp({ ...relatedApp(options), ...runs });
  return testApp({
    ...boardApp(options),
    ...(options.isOnlyVoting && { actions: { vote }, previous: undefined }),
    ...(options.isOnlyEditing && EDITING),
    ...runs,
  });
}

export function boardApp({
  space,
  spaces,
  members,
  tabs,
  faults,
  hasRedo,
  scenario,
  hasRules = true,
  hasUndo = true,
}: BoardOptions): AppTestOptions<Current, Editor, Previous> {
  const quotaBytes = hasRules ? 120_000 : undefined;
  const lesser: UserRights[] =
    space === undefined
      ? [{ read: [''] }, { write: ['cards/', 'sales/'], read: [''] }, { write: ['cards/'] }]
      : [{ spaces: [{ name: space, mode: 'read' }] }, { spaces: [{ name: 'other', mode: 'write' }] }];
  return {
    space,
    spaces,
    members,
    tabs,
    faults,
    hasRedo,
    scenario,
    collections: { cards, sales },
    rules: hasRules ? [schemaRule(cards), cardRules, noSpam, unlessLocked] : undefined,
    users: { ann: { claims: { role: 'admin' } }, bob: { quotaBytes }, cat: [{}, ...lesser] },
    hasUndo,
    setup: ({ collections }) => collections.cards.insert({ id: 'first', title: 'First', author: 'ann', votes: 1 }),
    start: ({ space: store, random }) => {
      // A named space resumes its uploads by itself.
      if (tabs && (space ?? spaces) === undefined) filesOf(store);
      return { provider: openNote(store, random), files: new Set() };
    },
    actions: { ...rowActions, type, attach, detach },
    previous: {
      collections: { cards: oldCards },
      actions: {
        add: ({ collections, user, random }) => collections.cards.insert({ title: titleOf(random), author: user }),
        saveForm: ({ collections, random }) => {
          const all = collections.cards.query().get();
          const card = all.length === 0 ? undefined : random.pick(all);
          if (card === undefined) return undefined;
          // Outside a browser, a whole row with two edits is refused if one of them returns to an earlier value.
          const form = card.colour === 'red' ? card : { id: card.id, colour: 'red' };
          return collections.cards.update(card.id, { ...form, title: titleOf(random) });
        },
      },
    },
    invariant: async ({ store, collections }) => {
      // This throws if a file has lost its contents.
      for (const key of store.keys('files/')) await filesOf(store as Store).get(key);
      const counts = [
        collections.sales.query().get().length,
        [...store.keys('line/')].length,
        store.counter('sold').get(),
      ];
      if (new Set(counts).size > 1) return `sales, lines and their total are ${counts.join(', ')}`;
      const all = collections.cards.query().get();
      const wrong = all.find(({ title, cents }) => (hasRules && title.includes('spam')) || cents !== 500);
      return wrong === undefined || `a card is ${JSON.stringify(wrong)}`;
    },
  };
}
