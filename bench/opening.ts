/** Opening a store up to the first read, by how much is in it. What is read was written a moment ago, so it is in memory. */
import { open } from '../src/index.ts';
import { USUAL } from './data.ts';
import { type Effort, type Figures, type Group, inChild, inTurns, type Row, withDirectory } from './harness.ts';
import { fill, fillNew, load, PEER, startHidden } from './peer.ts';

const ROUNDS_MIN = 9;
const OPENING = import.meta.url;

export const opening: Group = { name: 'opening', run };

async function* run({ isQuick, rounds }: Effort): AsyncGenerator<Row> {
  const [few, many] = isQuick ? [1_000, 50_000] : [10_000, 1_000_000];
  yield* await withDirectory(async (dir) => {
    const small = { dir: `${dir}/small`, key: await inChild(PEER, fillNew, `${dir}/small`, few, USUAL) };
    const large = { dir: `${dir}/large`, key: await inChild(PEER, fillNew, `${dir}/large`, many, USUAL) };
    const times = await inTurns(Math.max(rounds, ROUNDS_MIN), {
      small: () => inChild(OPENING, openAndRead, small.dir, small.key),
      large: () => inChild(OPENING, openAndRead, large.dir, large.key),
    });
    const row: Row = {
      name: `opening to the first read, ${many} records`,
      unit: 'ms',
      ours: times.large['ms'] ?? Number.NaN,
      reference: { name: `${few} records`, value: times.small['ms'] ?? Number.NaN },
      limit: { atMost: 1.5 },
    };
    const rowsOf = (count: number, { ms = Number.NaN, againMs = Number.NaN }: Figures): Row[] => [
      { name: `opening ${count} records, first in its process`, unit: 'ms', ours: ms, limit: { atMost: 15 } },
      { name: `opening ${count} records, once more`, unit: 'ms', ours: againMs },
    ];
    return [row, ...rowsOf(few, times.small), ...rowsOf(many, times.large)];
  });
  const { killed } = await inTurns(rounds, { killed: () => withDirectory((dir) => openKilled(dir, many / 5)) });
  const name = `opening after a kill, behind ${many / 5} writes at full speed`;
  yield { name, unit: 'ms', ours: killed['ms'] ?? Number.NaN, limit: { atMost: 1_000 } };
}

async function openKilled(dir: string, count: number): Promise<Figures> {
  const key = await inChild(OPENING, fillAndStay, dir, count);
  return inChild(OPENING, openAndRead, dir, key);
}

/** In a child, which is killed when it has answered. Returns the last key. */
export async function fillAndStay(dir: string, count: number): Promise<string> {
  await startHidden({ dir });
  return (await fill(count, USUAL)).at(-1) ?? '';
}

/** In a child. Without what it takes to load the code, which is the same for every store. */
export async function openAndRead(dir: string, key: string): Promise<Figures> {
  await load();
  return { ms: await openingMs(dir, key), againMs: await openingMs(dir, key) };
}

async function openingMs(dir: string, key: string): Promise<number> {
  const beginMs = performance.now();
  const store = await open({ dir });
  const value = store.register(key).get();
  const ms = performance.now() - beginMs;
  if (value === undefined) throw new Error('the record that was written is not there');
  await store.close();
  return ms;
}
