/** A device's spaces against members of 0.1.0c, which have neither channels nor quorums on behalf of a leaf. */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, test } from 'vitest';
import { filesOf } from '../../src/app/files/index.ts';
import { generateKey, issueToken, type open, type Store } from '../../src/index.ts';
import { buildRelease, hasCommit } from '../support/released.ts';
import { allSettled, holdersOf, openMember, spacesOption } from '../support/spaces.ts';
import { afterEachTidy, later, openStore, temporaryDir } from '../support/stores.ts';

afterEachTidy();

const commit = '40cd10a';
const PATIENT = { timeoutMs: 50_000 } as const;

test.skipIf(!hasCommit(commit))(
  'spaces sync and get quorums with older members, also after a newer one has joined',
  { timeout: 180_000 },
  async () => {
    const dir = temporaryDir();
    buildRelease({ commit }, dir);
    const released = (await import(/* @vite-ignore */ pathToFileURL(join(dir, 'dist/src/index.js')).href)) as {
      open: typeof open;
    };
    const key = generateKey();
    const members: Store[] = [];
    for (let i = 0; i < 2; i++) {
      const listen = { port: 0, console: false };
      const others = members.map(({ address }) => address as string);
      const member = await released.open({
        storage: 'memory',
        key: key.text(),
        listen,
        join: others,
        spaces: spacesOption(),
      });
      later(() => member.close());
      members.push(member);
    }
    await Promise.all(members.map((member) => member.ready()));
    await members[0]?.spaces.enable({ copies: 2 });
    await allSettled(members);

    const token = issueToken(key, { user: 'ann', write: ['ann/'], spaces: [{ prefix: 'team:', mode: 'write' }] });
    const asLeaf = { storage: 'memory', role: 'leaf', token } as const;
    const writeAll = async (leaf: Store, name: string): Promise<void> => {
      await using space = await leaf.space(name);
      const { acknowledged } = await space
        .with({ w: 'all', ...PATIENT })
        .register('plan')
        .set(name);
      expect(acknowledged.toSorted()).toEqual(
        holdersOf(members, name)
          .holders.map((each) => each.status().node)
          .toSorted(),
      );
    };
    const leaf = await openStore({ ...asLeaf, join: [members[0]?.address as string] });
    await writeAll(leaf, 'team:old');
    const old = await leaf.space('team:old');
    const put = filesOf(old).put('menu', new Blob(['tea']), { timeoutMs: 0 });
    await expect(put).rejects.toThrow(/does not support files.*Upgrade/);
    await expect(old.agreed('n').get(PATIENT)).rejects.toMatchObject({ code: 'AgreementRefused' });
    await filesOf(leaf).put('ann/menu', new Blob(['tea']), PATIENT);

    members.push(await openMember({ key }, members));
    await allSettled(members);
    const names = Array.from({ length: 100 }, (_, i) => `team:${i}`);
    const isRelayed = (name: string): boolean => holdersOf(members, name).others[0] === members[2];
    const [relayed, held] = [names.find(isRelayed), names.find((name) => !isRelayed(name))] as [string, string];
    for (const name of [relayed, held]) await writeAll(leaf, name);

    const older = await released.open({ ...asLeaf, space: held, join: [members[2]?.address as string] });
    later(() => older.close());
    await older.synced();
    expect(older.register('plan').get()).toBe(held);
  },
);
