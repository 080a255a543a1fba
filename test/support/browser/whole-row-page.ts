/** The page of test/full/e2e/browser/whole-row.test.ts. */
import { open } from 'hearsay';
import { collection, counter, defineCollection, set } from 'hearsay/collections';

const define = () => defineCollection('tasks', { title: '', done: false, votes: counter(), tags: set() });

async function play() {
  const store = await open({ storage: 'memory' });
  // Another definition has its own rows, like another device.
  const [mine, theirs] = [collection(store, define()), collection(store, define())];
  for (const id of ['t', 'other']) await theirs.insert({ id, title: 'Roof', tags: ['old'] });
  mine.query().subscribe(() => {});
  const row = mine.get('t')!;
  const form = { ...row, title: 'Mend' };
  await theirs.update('t', { done: true, votes: { add: 3 }, tags: { add: ['urgent'] } });
  // As from a bound input beside the form.
  await mine.update('t', { votes: 4 });
  const shown = mine.get('t')!;
  const save = async (id: string, values: Parameters<typeof mine.update>[1]) => {
    await mine.update(id, values);
    return mine.get(id);
  };
  const stale = await save('t', { ...form, tags: ['new'] });
  const unchanged = await save('t', { ...form, tags: ['new'] });
  const takenBack = await save('t', { ...row, tags: ['new'] });
  const fresh = await save('t', { ...mine.get('t')!, title: 'Again', done: false });
  const other = { ...fresh!, id: 'other' };
  const copied = await save('other', other);
  return { stale, unchanged, takenBack, fresh, copied, keys: Object.keys(shown) };
}

export type Results = Awaited<ReturnType<typeof play>>;

Object.assign(globalThis, { results: play() });
