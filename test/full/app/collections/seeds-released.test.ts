/** Starter rows with a member and a device of the previous release. */
import { expect, test } from 'vitest';
import { refusedWrites } from '../../../../src/app/accounts/index.ts';
import * as Collections from '../../../../src/app/collections/index.ts';
import type * as Hearsay from '../../../../src/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { buildRelease, hasRelease, PREVIOUS } from '../../../support/releases/released.ts';
import { afterEachTidy, later, openStore } from '../../../support/stores.ts';

afterEachTidy();

type Library = typeof Hearsay & typeof Collections;

const STARTERS = ['car', 'food'].map((id) => ({ id, name: id, uses: 5 }));
const kindsIn = ({ defineCollection, counter }: typeof Collections) =>
  defineCollection('kinds', { name: '', uses: counter() });

test.skipIf(!hasRelease(PREVIOUS)).each([false, true])(
  'a seed beats no edit or delete of the previous release, with its row rules: %s',
  async (hasRules) => {
    const older = await buildRelease(PREVIOUS).load<Library>('hearsay', 'hearsay/collections');
    const [kinds, oldKinds] = [kindsIn(Collections), kindsIn(older)];
    const key = older.generateKey();
    const leaf = {
      storage: 'memory',
      role: 'leaf',
      token: older.issueToken(key, { user: 'ann', write: [''] }),
    } as const;
    const allow = (): boolean => true;
    const validate = older.rowRules(oldKinds, { insert: allow, update: allow, delete: allow });
    const listen = { host: '127.0.0.1', port: 0 };
    const member = await older.open({ storage: 'memory', key, listen, ...(hasRules && { validate }) });
    later(() => member.close());
    const address = `ws://127.0.0.1:${member.port}`;
    const old = await older.open({ ...leaf, join: [address] });
    later(() => old.close());
    const [first, second] = [await openStore({ ...leaf, join: [address] }), await openStore(leaf)];

    for (const store of [first, second]) await Collections.seed(store, kinds, STARTERS);
    const theirs = older.collection(old, oldKinds);
    await eventually(() => expect(theirs.count().get()).toBe(2));
    await theirs.update('food', { name: 'Groceries', uses: { add: 1 } });
    await theirs.delete('car');
    await old.synced();
    second.join(address);
    for (const store of [second, first, old]) await store.synced();

    for (const rows of [theirs, ...[first, second].map((store) => Collections.collection(store, kinds))])
      await eventually(() => expect(rows.query().get()).toEqual([{ id: 'food', name: 'Groceries', uses: 6 }]));
    expect([first, second].flatMap((store) => refusedWrites(store).get())).toEqual([]);
  },
);
