/** A mirror whose options match nothing. */
import { describe, expect, test } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { collection, defineCollection } from '../../../../src/app/collections/index.ts';
import { mirror, type MirrorOptions } from '../../../../src/app/mirror/index.ts';
import { QUIET, withPostgres } from '../../../support/servers/mirror.ts';
import { hasPostgres } from '../../../support/servers/postgres.ts';
import { openCluster } from '../../../support/features/spaces.ts';
import { afterEachTidy } from '../../../support/stores.ts';

afterEachTidy();

describe.skipIf(!hasPostgres)('with Postgres', () => {
  const createTarget = withPostgres();

  async function setUp() {
    const { to, sql } = await createTarget();
    const [store] = await openCluster(1, { copies: 1 });
    const client = new Client(`http://127.0.0.1:${store!.port}`);
    const tasksIn = (space: string) => collection(client.space(space), defineCollection('tasks', { title: '' }));
    await client.register('motto').set('tea');
    for (const space of ['t:1', 't:2']) await tasksIn(space).insert({ id: 'a' });
    return {
      tasksIn,
      copy: (options: Partial<MirrorOptions> = {}) =>
        mirror(client, { to, collections: ['tasks'], spaces: 't:', once: true, logger: QUIET, ...options }),
      rowCount: async () => (await sql('SELECT 1 FROM hearsay.tasks')).length,
    };
  }

  test.each([{ spaces: 't:*' }, { spaces: 'x', defaultSpace: true }, { collections: ['task'] }])(
    '%j deletes no rows, unless that is allowed',
    async (typo) => {
      const { copy, rowCount, tasksIn } = await setUp();
      await copy();
      await expect(copy(typo)).rejects.toMatchObject({
        code: 'MirrorConflict',
        message: expect.stringContaining('--allow-empty'),
      });
      expect(await rowCount()).toBe(2);
      await tasksIn('t:3').insert({});
      await copy();
      expect(await rowCount()).toBe(3);
      await expect(copy(typo)).rejects.toThrow('--allow-empty');
      await copy({ ...typo, allowEmpty: true });
      expect(await rowCount()).toBe(0);
    },
  );

  test('a first copy may be empty, a prefix may get narrower, and all data may be deleted', async () => {
    const { copy, rowCount, tasksIn } = await setUp();
    await copy({ spaces: 'later:' });
    await copy();
    await copy({ spaces: 't:1' });
    expect(await rowCount()).toBe(1);
    await tasksIn('t:1').delete('a');
    await copy({ spaces: 't:1', reload: true });
    expect(await rowCount()).toBe(0);
  });
});
