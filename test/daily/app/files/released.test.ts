/** Files in a space while the cluster has a member of the previous release. */
import { expect, test } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { filesOf } from '../../../../src/app/files/index.ts';
import { generateKey, issueToken, type OpenOptions, type open, type Store } from '../../../../src/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { contentsOf, digestOf, digestOfBlob, fileRecordsIn } from '../../../support/features/files.ts';
import { buildRelease, hasRelease, PREVIOUS } from '../../../support/releases/released.ts';
import { allSettled, openMember, PATIENT, spacesOption } from '../../../support/features/spaces.ts';
import { afterEachTidy, later, openStore, until } from '../../../support/stores.ts';

afterEachTidy();

const WAIT = { timeoutMs: 60_000 } as const;
const BYTES = contentsOf(200_000);
/** The header, the hash list and the chunks of `BYTES`. */
const RECORDS = 6;

test.skipIf(!hasRelease(PREVIOUS))(
  '[FILES] an older holder keeps the contents, drops the freed ones, and hands them on',
  { timeout: 180_000 },
  async () => {
    const released = await buildRelease(PREVIOUS).load<{ open: typeof open }>('hearsay');
    const key = generateKey();
    const common: OpenOptions = { key: key.text(), pace: { ...PATIENT.pace, sweepMs: 20, expiryGraceMs: 500 } };
    const listen = { port: 0, console: false };
    const older = await released.open({ ...PATIENT, ...common, storage: 'memory', listen, spaces: spacesOption() });
    later(() => older.close());
    const newer = await openMember(common, [older]);
    await newer.ready();
    await older.spaces.enable({ copies: 'all' });
    await allSettled([older, newer]);

    const token = issueToken(key, { user: 'ann', spaces: [{ name: 'team', mode: 'write' }] });
    const addresses = [older.address, newer.address] as string[];
    const leaf = await openStore({ storage: 'memory', role: 'leaf', space: 'team', token, join: addresses });
    await leaf.synced();
    for (const name of ['kept', 'deleted', 'later']) await filesOf(leaf).put(name, BYTES, { w: 'all', ...WAIT });
    const held = await older.space('team');
    expect([fileRecordsIn(held).length, fileRecordsIn(older).length]).toEqual([3 * RECORDS, 0]);
    await held.register('deleted').delete();
    await until(() => fileRecordsIn(held).length === 2 * RECORDS);
    await leaf.close();

    // The contents are now only on the older member, and their owner is gone.
    await newer.leave(WAIT);
    const last: Store = await openMember(common, [older]);
    await allSettled([older, last]);
    const { files } = new Client(String(last.address)).space('team');
    expect(await digestOfBlob(await files.get('kept'))).toBe(digestOf(BYTES));
    await using space = await last.space('team');
    expect(fileRecordsIn(space)).toHaveLength(2 * RECORDS);

    await held.register('later').delete();
    await held.close();
    await older.leave(WAIT);
    await eventually(() => expect(fileRecordsIn(space)).toHaveLength(RECORDS));
    expect(await digestOfBlob(await files.get('kept'))).toBe(digestOf(BYTES));
  },
);
