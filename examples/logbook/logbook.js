// The logbook's data, and what a user can do with it. It works on any store, so the test runs it unchanged.
import { splice } from '@automerge/automerge';
import { document } from 'hearsay/automerge';
import { collection, counter, defineCollection, ref, seed } from 'hearsay/collections';
import { filesOf } from 'hearsay/files';

export const sites = defineCollection('sites', { name: '' });
export const sightings = defineCollection(
  'sightings',
  { site: ref(sites, { onDelete: 'cascade' }), species: '', count: counter() },
  { files: ['photos'] },
);

const SITES = [
  { id: 'marsh', name: 'The marsh' },
  { id: 'ridge', name: 'The ridge' },
];

/** Call it at each start, on every laptop. Seeds merge into one copy, also if the laptops have never met. */
export async function openLogbook(store) {
  await seed(store, sites, SITES);
  const rows = collection(store, sightings);
  const files = filesOf(store);
  const journal = document(store, 'journal');
  journal.seed({ text: '' });

  return {
    sites: collection(store, sites).query(),
    sightings: rows.query(),
    journal,
    see: (site, species) => rows.insert({ site, species, count: 1 }),
    // Additions from all laptops count, because the field is a counter.
    seeAgain: (id) => rows.update(id, { count: { add: 1 } }),
    remove: (id) => rows.delete(id),
    note(line) {
      journal.change((draft) => splice(draft, ['text'], draft.text.length, 0, `${line}\n`));
      return journal.saved();
    },
    // Each photo has a key of its own, because two cameras may use one file name.
    addPhoto: (id, file) => files.put(`sightings/${id}/photos/${crypto.randomUUID()}`, file),
    photosOf: (id) => files.list(`sightings/${id}/photos/`),
    readPhoto: (key) => files.get(key),
  };
}
