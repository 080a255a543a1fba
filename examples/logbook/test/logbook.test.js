// Three laptops keep the logbook on a simulated network, which they lose and regain.
import { test } from 'node:test';
import { document } from 'hearsay/automerge';
import { filesOf } from 'hearsay/files';
import { testApp } from 'hearsay/testing';
import { openLogbook, sightings, sites } from '../logbook.js';

/** An action on one of the rows that this laptop shows. It may show none while a sync is incomplete. */
const onOneOf = (rows, act) => (laptop) => {
  const ids = laptop.state[rows].ids.get();
  return ids.length > 0 && act(laptop, laptop.random.pick(ids));
};

function timesIn(store, line) {
  const journal = document(store, 'journal');
  journal.close();
  return journal.value.text.split('\n').filter((each) => each === line).length;
}

await test('laptops converge, and lose no note or photo', async () => {
  await testApp({
    scenario: 'members',
    users: { ann: {}, bob: {}, cem: {} },
    collections: { sites, sightings },
    start: ({ store }) => openLogbook(store),
    actions: {
      see: onOneOf('sites', ({ state, random }, site) => state.see(site, random.pick(['heron', 'kite']))),
      seeAgain: onOneOf('sightings', ({ state }, id) => state.seeAgain(id)),
      remove: onOneOf('sightings', ({ state }, id) => state.remove(id)),
      async note({ state, user, random, expectSaved }) {
        const line = `${user} ${random.int(2 ** 30)}`;
        await state.note(line);
        expectSaved(`the note "${line}"`, (member) => timesIn(member, line) === 1);
      },
      photo: onOneOf('sightings', async ({ state, random, expectSaved }, id) => {
        const pixels = `pixels ${random.int(2 ** 30)}`;
        const { key } = await state.addPhoto(id, new File([pixels], 'bird.jpg'));
        expectSaved(`the photo ${key}`, async (member) => {
          const isRemoved = !state.sightings.ids.get().includes(id);
          return isRemoved || (await (await filesOf(member).get(key))?.text()) === pixels;
        });
      }),
    },
    invariant: ({ collections }) => collections.sites.count().get() === 2 || 'A site is missing, or there twice',
    runs: 5,
  });
});
