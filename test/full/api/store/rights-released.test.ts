/** A device of an earlier release, for which the right `user:1` also covered `user:10`. */
import { expect, test } from 'vitest';
import { withheldWrites } from '../../../../src/app/accounts/index.ts';
import type * as Hearsay from '../../../../src/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { buildRelease, hasRelease } from '../../../support/releases/released.ts';
import { afterEachTidy, later, openStore, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

test.skipIf(!hasRelease('0.5.0'))(
  'its token stays valid, and an upgrade erases no unsent work',
  async () => {
    const older = await buildRelease('0.5.0').load<typeof Hearsay>('hearsay');
    const key = older.generateKey().text();
    const member = await openStore({ storage: 'memory', key, alone: true, listen: { port: 0 } });
    for (const name of ['user:10/diary', 'user:1/diary']) await member.register(name).set('saved');
    const token = older.issueToken(key, { user: '1', write: ['user:1'] });
    const options = { dir: temporaryDir(), role: 'leaf', token } as const;
    const join = [String(member.address)];

    const online = await older.open({ ...options, join });
    later(() => online.close());
    await eventually(() => expect([...online.keys()]).toEqual(['user:1/diary']));
    await online.synced();
    await member.close();
    for (const name of ['user:1', 'user:10/draft']) await online.register(name).set('unsent');
    await online.close();

    const upgraded = await openStore(options);
    expect([...upgraded.keys()]).toEqual(['user:1', 'user:1/diary']);
    expect(withheldWrites(upgraded).get()).toMatchObject([{ key: 'user:10/draft', value: 'unsent' }]);
  },
  120_000,
);
