/** The contract of deleted rows. These checks are details of the table's rows for collections and watches, and have none of their own. */
import { expect } from 'vitest';
import { collection, counter, defineCollection, ref, set } from '../../src/app/collections/index.ts';
import type { WatchItem } from '../../src/index.ts';
import { eventually } from '../support/eventually.ts';
import { bothRead, type Feature, NEEDS_REPLICA } from './feature.ts';
import type { Local } from './places.ts';

const NEEDS_STORE = { ...NEEDS_REPLICA, instead: async () => {} };

function boardUnder(p: string) {
  const base = defineCollection(
    'projects',
    { name: '', rank: 0, votes: counter(), tags: set<string>() },
    { indexes: ['rank'] },
  );
  const tasks = defineCollection('tasks', { title: '', project: ref(base, { onDelete: 'cascade' }) }).under(p);
  const notes = defineCollection('notes', { text: '', project: ref(base, { onDelete: 'clear' }) }).under(p);
  const tables = (space: Local) => ({
    projects: collection(space, base.under(p)),
    tasks: collection(space, tasks),
    notes: collection(space, notes),
  });
  const read = (space: Local): unknown => {
    const all = tables(space);
    return [
      all.projects
        .query({ orderBy: 'rank', limit: 5 })
        .get()
        .map(({ name, votes, tags }) => `${name} ${votes} ${[...tags].join()}`),
      all.tasks
        .query()
        .get()
        .map(({ title }) => title),
      all.notes
        .query()
        .get()
        .map(({ text, project }) => `${text} ${project ?? '-'}`),
      all.projects.trashed.get().map(({ row }) => row.name),
    ].join(' | ');
  };
  return { tables, read };
}

/** Runs the steps without a pause, so that a follower tab has only provisional dots for them. */
const WAYS = {
  turn: (_: Local, steps: () => PromiseLike<unknown>[]) => Promise.all(steps()),
  batch: (space: Local, steps: () => PromiseLike<unknown>[]) => space.batch(() => void steps()),
};

const inOne = (way: keyof typeof WAYS): Feature => ({
  name: `Inserts, deletes and restores of one id in one ${way}`,
  gaps: [NEEDS_STORE],
  async check(scene) {
    const { here, p } = scene;
    const { tables, read } = boardUnder(p);
    const { projects, tasks, notes } = tables(here);
    const names = projects.query({ orderBy: 'rank', limit: 5 });
    const seen = { names: '', trashed: '' };
    const stops = [
      names.subscribe((rows) => (seen.names = rows.map(({ name }) => name).join())),
      projects.trashed.subscribe((rows) => (seen.trashed = rows.map(({ row }) => row.name).join())),
    ];
    const run = async (steps: () => PromiseLike<unknown>[], expected: string): Promise<void> => {
      const done = WAYS[way](here, steps);
      expect(read(here)).toBe(expected);
      await done;
      expect(read(here)).toBe(expected);
      await bothRead(scene, read, expected);
    };
    await run(
      () => [
        projects.insert({ id: 'p', name: 'first', votes: 5, tags: ['a'] }),
        tasks.insert({ title: 'task', project: 'p' }),
        notes.insert({ text: 'note', project: 'p' }),
        here.delete(`${p}projects/p`),
      ],
      ' |  | note - | first',
    );
    await eventually(() => expect(seen).toEqual({ names: '', trashed: 'first' }));
    await run(() => [projects.restore('p')], 'first 5 a | task | note p | ');
    await run(
      () => [
        projects.update('p', { votes: { add: 1 } }),
        projects.delete('p'),
        projects.restore('p'),
        projects.update('p', { votes: { add: 1 } }),
      ],
      'first 7 a | task | note p | ',
    );
    await run(
      () => [
        projects.update('p', { votes: { add: 1 } }),
        projects.delete('p'),
        projects.insert({ id: 'p', name: 'second', votes: 2, tags: ['b'] }),
        projects.delete('p'),
        projects.insert({ id: 'p', name: 'third', votes: 3, tags: ['c'] }),
        projects.delete('p'),
        projects.restore('p'),
      ],
      'third 3 c |  | note - | ',
    );
    await eventually(() => expect(seen).toEqual({ names: 'third', trashed: '' }));
    for (const stop of stops) stop();
  },
});

export const DELETES: readonly Feature[] = [
  inOne('turn'),
  inOne('batch'),
  {
    name: 'A watch reports a deleted row as absent and a restored one as present, also when it is resumed',
    async check({ here, witness, p }) {
      const { projects, tasks } = boardUnder(p).tables(witness);
      const present = new Set<string>();
      let since = 'start';
      const watchUntil = async (isDone: () => boolean, act?: () => PromiseLike<unknown>): Promise<void> => {
        const items: AsyncIterable<WatchItem> = here.watch(p, { since });
        const acting = act?.();
        let isListing = false;
        for await (const item of items) {
          // The client's items name their kind in `event`, and not all have a clock.
          const kind = 'event' in item ? item.event : item.type;
          since = item.clock ?? since;
          if (kind === 'listing-begins') present.clear();
          if ('key' in item) {
            expect(item.fields).not.toContain('~d');
            if (!item.fields[0]!.startsWith('~'))
              present[item.isPresent ? 'add' : 'delete'](`${item.key} ${item.fields[0]}`);
          } else isListing = kind === 'listing-begins';
          if (!isListing && isDone()) break;
        }
        await acting;
      };
      const isWhole = (): boolean =>
        ['projects/p name', 'projects/p votes', 'tasks/t title'].every((each) => present.has(p + each));
      await projects.insert({ id: 'p', name: 'first', votes: 5 });
      await tasks.insert({ id: 't', title: 'task', project: 'p' });
      await watchUntil(isWhole);
      await watchUntil(
        () => present.size === 0,
        () => projects.delete('p'),
      );
      await projects.restore('p');
      await watchUntil(isWhole);
      await projects.delete('p');
      await watchUntil(() => present.size === 0);
    },
  },
];
