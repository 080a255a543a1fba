/** The tables that the first release with a mirror has written. */
import { beforeAll, describe, expect, test } from 'vitest';
import type { mirror } from '../../../../src/app/mirror/index.ts';
import { open } from '../../../../src/index.ts';
import { QUIET, startMirror, withPostgres } from '../../../support/servers/mirror.ts';
import { hasPostgres } from '../../../support/servers/postgres.ts';
import { buildRelease, hasRelease } from '../../../support/releases/released.ts';
import { afterEachTidy, later, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

const RELEASE = '0.2.0';

describe.skipIf(!hasPostgres || !hasRelease(RELEASE))(`with ${RELEASE}`, () => {
  const newDatabase = withPostgres();
  let released: { open: typeof open; mirror: typeof mirror };
  beforeAll(async () => {
    released = await buildRelease(RELEASE).load('hearsay', 'hearsay/mirror');
  }, 180_000);

  test('the mirror continues in its tables without a reload, and labels them', async () => {
    const [{ to, sql }, dir] = [await newDatabase(), temporaryDir()];
    const options = { to, collections: ['tasks'], once: true };
    const rows = () => sql('SELECT title, mine FROM hearsay.tasks ORDER BY id');
    const old = await released.open({ dir });
    later(() => old.close());
    await old.map('tasks/a').set('title', 'A');
    await released.mirror(old, { ...options, logger: QUIET });
    await old.close();
    await sql("ALTER TABLE hearsay.tasks ADD mine text; UPDATE hearsay.tasks SET mine = '!'");

    await using store = await open({ dir });
    await store.map('tasks/b').set('title', 'B');
    const running = startMirror(store, options);
    await running.done;
    const expected = [
      { title: 'A', mine: '!' },
      { title: 'B', mine: null },
    ];
    expect([await rows(), running.hasLogged('copying all data')]).toEqual([expected, false]);
    await sql('DROP TABLE hearsay.mirror_state');
    await startMirror(store, options).done;
    expect([await rows(), await sql('SELECT _parked FROM hearsay.mirror_problems')]).toEqual([expected, []]);
  });
});
