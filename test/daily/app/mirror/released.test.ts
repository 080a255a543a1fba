/** The mirror's tables and the members of the first release with feeds, together with this one. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, describe, expect, test } from 'vitest';
import type { mirror } from '../../../../src/app/mirror/index.ts';
import { open, restore } from '../../../../src/index.ts';
import { eventually } from '../../../support/eventually.ts';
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

  test('its member accepts the hello of a restored member', async () => {
    const [file, dir, listen] = [join(temporaryDir(), 'backup'), temporaryDir(), { port: 0, console: false }];
    await using lost = await open({ dir: temporaryDir(), listen });
    await lost.spaces.enable();
    await lost.register('k').set(1);
    await writeFile(file, lost.spaces.backup());
    await lost.close();
    await restore({ dir, files: [file], keepId: true });
    await using restored = await open({ dir, listen, alone: true });
    await expect(startMirror(restored, { to: (await newDatabase()).to, once: true }).done).rejects.toThrow(
      'Finish the restore',
    );
    await using old = await released.open({ storage: 'memory', listen, join: [restored.address as string] });
    await eventually(() => expect(old.register('k').get()).toBe(1));
  });
});
