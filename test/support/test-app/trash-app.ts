/**
 * An app with a trash, for `testApp`. Folders and notes have a short retention. A note cascades from its folder, and a link from both its
 * note and its label. Labels and links have the default retention.
 *
 * The rules refuse some moves, purges and restored links, so that deletes and undos meet refusals.
 */
import { z } from 'zod';
import { refusedActions } from '../../../src/app/accounts/index.ts';
import {
  counter,
  defineCollection,
  defineRules,
  defineSchema,
  ref,
  unique,
} from '../../../src/app/collections/index.ts';
import type { HearsayError } from '../../../src/index.ts';
import type { AppAction, AppDevice, AppTestOptions } from '../../../src/testing/app/options.ts';

/** A story takes some tens of seconds. So members purge some rows, also while a device is offline. */
const RETENTION_MS = { folders: 3_000, notes: 8_000 };

function schemaOf(hasTrash: boolean, retentionMs?: number) {
  const trashOf = (name: keyof typeof RETENTION_MS) =>
    hasTrash ? { retentionMs: retentionMs ?? RETENTION_MS[name] } : undefined;
  const folders = defineCollection('folders', { name: unique(z.string()) }, { trash: trashOf('folders') });
  const notes = defineCollection(
    'notes',
    { folder: ref(folders, { onDelete: 'cascade' }), title: '', code: unique(''), views: counter() },
    { trash: trashOf('notes') },
  );
  const labels = defineCollection('labels', { example: ref(notes, { onDelete: 'clear' }) });
  const links = defineCollection('links', {
    note: ref(notes, { onDelete: 'cascade' }),
    label: ref(labels, { onDelete: 'cascade' }),
    author: z.string(),
  });
  return defineSchema({ folders, notes, labels, links });
}

type Schema = ReturnType<typeof schemaOf>;
type Trashing = Schema['collections'];
type Device = AppDevice<Trashing, undefined>;
type Action = AppAction<Trashing, undefined>;

const yes = (): true => true;
const rulesOf = (schema: Schema) =>
  defineRules(schema, {
    folders: {
      insert: yes,
      update: yes,
      delete: ({ user, action }) => user !== 'cat' || action !== 'erase' || 'Cat may not purge.',
      restore: yes,
    },
    notes: {
      insert: yes,
      update: ({ user, before, after }) => user !== 'bob' || before.folder === after.folder || 'Bob may not move.',
      delete: yes,
      restore: yes,
    },
    labels: { insert: yes, update: yes, delete: yes, restore: yes },
    links: { insert: ({ user, after }) => after.author === user || 'Not your name.', update: yes, delete: yes },
  });

const anyOf = ({ collections, random }: Device, name: keyof Trashing): string | undefined =>
  random.pick<{ readonly id: string }>(collections[name].query().get())?.id;

/** Calls `action` with a random row, if there is one. It ignores a unique value that is taken. */
const withRow =
  (name: keyof Trashing, action: (device: Device, id: string) => unknown): Action =>
  (device) => {
    const id = anyOf(device, name);
    return id && unlessInvalid(() => action(device, id));
  };

function unlessInvalid(write: () => unknown): unknown {
  try {
    return write();
  } catch (error) {
    if ((error as HearsayError).code !== 'InvalidRow') throw error;
    return undefined;
  }
}

const deleteIn = (name: keyof Trashing): Action => withRow(name, ({ collections }, id) => collections[name].delete(id));

const inTrash =
  (verb: 'restore' | 'purge'): Action =>
  ({ collections: { folders, notes }, random }) => {
    const calls = [folders, notes].flatMap((rows) =>
      rows.trashed.get().map(
        ({ row }) =>
          () =>
            rows[verb](row.id),
      ),
    );
    return unlessInvalid(() => random.pick(calls)?.());
  };

const FOLDERS = ['a', 'b', 'x', 'y'];
const NAMES = ['a', 'b', 'c'];

const deleteFolder = deleteIn('folders');

/** Moves a note to another folder, and deletes the one that it has left. */
const emptyFolder = withRow('notes', (device, id) => {
  const { folders, notes } = device.collections;
  const [from, to] = [notes.get(id)?.folder, anyOf(device, 'folders')];
  if (from === undefined || to === undefined || from === to) return undefined;
  return Promise.all([notes.update(id, { folder: to }), folders.delete(from)]);
});

const COMMON: Record<string, Action> = {
  deleteFolder,
  emptyFolder,
  deleteNote: deleteIn('notes'),
  deleteLabel: deleteIn('labels'),
  deleteLink: deleteIn('links'),
  addFolder: ({ collections, random }) => unlessInvalid(() => collections.folders.insert({ name: random.pick(NAMES) })),
  addNote: withRow('folders', ({ collections }, folder) => collections.notes.insert({ folder })),
  addLabel: (device) => device.collections.labels.insert({ example: anyOf(device, 'notes') }),
  addLink: withRow('notes', (device, note) => {
    const label = anyOf(device, 'labels');
    return label && device.collections.links.insert({ note, label, author: device.user });
  }),
  editNote: withRow('notes', ({ collections, random }, id) =>
    collections.notes.update(
      id,
      random.pick([{ title: 'edited' }, { views: { add: 1 } }, { code: random.pick(NAMES) }]),
    ),
  ),
  moveNote: withRow('notes', (device, id) => {
    const folder = anyOf(device, 'folders');
    return folder && device.collections.notes.update(id, { folder });
  }),
};

/** Inserts a folder or a note with the id of one that the setup has made, if that is deleted. */
const reuse: Action = (device) => {
  const { folders, notes } = device.collections;
  const [id, folder] = [device.random.pick(FOLDERS), anyOf(device, 'folders')];
  return unlessInvalid(() => {
    if (isFree(device, `folders/${id}`)) return folders.insert({ id, name: id });
    return folder && isFree(device, `notes/${id}-red`) && notes.insert({ id: `${id}-red`, folder, views: 1 });
  });
};

const isFree = ({ space }: Device, key: string): boolean => space.map(key).field('id').register().get() === undefined;

const [restore, purge] = [inTrash('restore'), inTrash('purge')];

export interface TrashOptions
  extends Pick<AppTestOptions, 'tabs' | 'faults' | 'hasRedo' | 'space' | 'spaces' | 'members' | 'scenario'> {
  readonly hasRules?: boolean;
  readonly hasUndo?: boolean;
  /** With `none`, no collection has the option `trash`, and users neither restore nor purge. With `reused`, they also insert the ids of deleted rows. */
  readonly trash?: 'all' | 'none' | 'reused';
  /** Default: a few seconds. */
  readonly retentionMs?: number;
}

export function trashApp({
  trash = 'all',
  retentionMs,
  hasRules = true,
  hasUndo = true,
  ...options
}: TrashOptions): AppTestOptions<Trashing, undefined> {
  const schema = schemaOf(trash !== 'none', retentionMs);
  const dismiss: Action = ({ space }) => {
    const refused = refusedActions(space, schema);
    return Promise.all(refused.get().map(({ id }) => refused.dismiss(id)));
  };
  return {
    ...options,
    collections: schema,
    rules: hasRules ? rulesOf(schema) : undefined,
    users: { ann: {}, bob: {}, cat: {} },
    hasUndo,
    setup: ({ store, collections }) =>
      store.batch(() => {
        for (const id of ['red', 'blue']) collections.labels.insert({ id, example: undefined });
        for (const folder of FOLDERS) {
          collections.folders.insert({ id: folder, name: folder });
          for (const label of ['red', 'blue']) {
            const { id: note } = collections.notes.insert({ id: `${folder}-${label}`, folder });
            collections.links.insert({ id: note, note, label, author: 'setup' });
          }
        }
      }),
    actions: {
      ...COMMON,
      dismiss,
      ...(trash !== 'none' && { restore, restoreAgain: restore, purge }),
      ...(trash === 'reused' && { reuse, reuseAgain: reuse }),
    },
  };
}
