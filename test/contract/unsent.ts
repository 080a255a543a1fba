/** The contract of the marks on rows that the members lack. test/full/app/collections/unsent-rows.test.ts has the offline cases. */
import { expect } from 'vitest';
import * as Y from 'yjs';
import { collection, defineCollection, unsentRows } from '../../src/app/collections/index.ts';
import { HearsayProvider } from '../../src/app/documents/yjs.ts';
import { filesOf } from '../../src/app/files/index.ts';
import { eventually } from '../support/eventually.ts';
import { type Feature, NEEDS_REPLICA, refusalOf } from './feature.ts';
import { textIn } from './files.ts';

const notesUnder = (p: string) =>
  defineCollection('notes', { title: '' }, { documents: ['body'], files: ['files'], trash: false }).under(p);

export const UNSENT: readonly Feature[] = [
  {
    name: '[Marks on unsent rows](ROWS.md#unsent-rows)',
    gaps: [
      NEEDS_REPLICA,
      {
        where: ({ kind }) => kind === 'member',
        reason: 'A member is the server, so it marks no row. Use `w` or `copies` to learn what other members have.',
        async instead({ here, p }) {
          const write = collection(here, notesUnder(p)).insert({});
          expect(unsentRows(here, notesUnder(p)).get().size).toBe(0);
          await write;
        },
      },
    ],
    async check({ here, witness, p }) {
      const notes = notesUnder(p);
      const unsent = unsentRows(here, notes);
      const rows = collection(here, notes);
      let marked: string[] = [];
      const stop = unsent.subscribe((ids) => (marked = [...ids]));
      const isMarkedUntilSent = async (id: string, write: unknown): Promise<void> => {
        expect([...unsent.get()]).toEqual([id]);
        await write;
        await eventually(() => expect([marked, [...unsent.get()]]).toEqual([[], []]));
      };

      await collection(witness, notes).insert({ id: 'theirs' });
      await eventually(() => expect(rows.get('theirs')).toBeDefined());
      await isMarkedUntilSent('tea', rows.insert({ id: 'tea', title: 'Tea' }));
      await eventually(() => expect(collection(witness, notes).get('tea')).toBeDefined());

      const file = `${notes.name}/tea/files/menu`;
      const put = filesOf(here).put(file, new Blob(['Mate']));
      await Promise.resolve();
      await isMarkedUntilSent('tea', put);
      await eventually(async () => expect(await textIn(witness, file)).toBe('Mate'));

      const doc = new Y.Doc();
      const provider = new HearsayProvider(here, `${notes.name}/tea/body`, doc);
      doc.getText().insert(0, 'Green');
      await Promise.resolve();
      await isMarkedUntilSent('tea', undefined);
      provider.destroy();

      await isMarkedUntilSent('tea', rows.update('tea', { title: 'bad' }));
      await refusalOf(here, `${notes.name}/tea`);
      expect(rows.get('tea')?.title).toBe('Tea');
      await isMarkedUntilSent('theirs', rows.delete('theirs'));
      stop();
    },
  },
];
