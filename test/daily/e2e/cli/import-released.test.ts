/** `hearsay import` between this build and release 0.2.0, which knows no row items. */
import { expect, test } from 'vitest';
import { open } from '../../../../src/index.ts';
import { run } from '../../../support/processes/cli-process.ts';
import { buildRelease, hasRelease } from '../../../support/releases/released.ts';
import { afterEachTidy } from '../../../support/stores.ts';

afterEachTidy();

const RELEASE = '0.2.0';
const ROWS = Array.from({ length: 700 }, (_, i) => ({ id: `p${i}`, name: `Zoë ${i}`, age: i }));
const input = `id,name,age\n${ROWS.map((row) => Object.values(row).join()).join('\n')}`;

test.skipIf(!hasRelease(RELEASE))(
  'each command imports into each node, and the other finds nothing to change',
  async () => {
    const build = buildRelease(RELEASE);
    const released = await build.load<{ open: typeof open }>('hearsay');
    const programs = [undefined, build.program];
    for (const openNode of [open, released.open]) {
      for (const [first, second] of [programs, programs.toReversed()]) {
        await using store = await openNode({ storage: 'memory', listen: { port: 0, console: false } });
        const env = { HEARSAY_URL: `http://127.0.0.1:${store.port}` };
        const counts = async (program: string | undefined): Promise<unknown> =>
          JSON.parse((await run(['import', '-', '--prefix', 'people/', '--json'], { env, input, program })).out);
        expect(await counts(first)).toMatchObject({ rows: 700, written: 2_100, unchanged: 0 });
        expect(await counts(second)).toMatchObject({ written: 0, unchanged: 2_100 });
        expect(ROWS.map(({ id }) => store.map(`people/${id}`).toObject())).toEqual(ROWS);
      }
    }
  },
  180_000,
);
