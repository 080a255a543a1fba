/** Compares writes of registers and counters with those of the checkout that `HEARSAY_BASELINE` names. */
import { USUAL } from '../harness/data.ts';
import {
  type Effort,
  type Figures,
  type Group,
  inTurns,
  type Row,
  rowOf,
  withChildren,
  withDirectory,
} from '../harness/harness.ts';
import { addUp, PEER, start, stop } from '../harness/peer.ts';
import { BASELINE_DIR } from '../harness/references.ts';
import { onBaseline } from '../harness/shipped.ts';
import { type Other, ourWrites, writesBeside } from '../storage/writes.ts';

const OUTSTANDING = 256;

export const baseline: Group = { name: 'baseline', run };

const OTHER: Other = {
  name: 'the baseline',
  reference: 'baseline',
  write: (way, count) => onBaseline(() => ourWrites(way, count, USUAL)),
};

async function* run({ isQuick, rounds }: Effort): AsyncGenerator<Row> {
  if (BASELINE_DIR === undefined) return;
  const count = isQuick ? 20_000 : 100_000;
  for (const way of ['outstanding', 'batches', 'alone'] as const) yield* writesBeside(OTHER, way, count, rounds);
  const { ours, theirs } = await inTurns(rounds, {
    ours: () => additions(count),
    theirs: () => onBaseline(() => additions(count)),
  });
  yield rowOf({ name: 'a counter, beside the baseline', unit: 'additions/s' }, 'perS', ours, ['baseline', theirs]);
}

const additions = (count: number): Promise<Figures> =>
  withDirectory((dir) =>
    withChildren(async (spawn) => {
      const node = spawn(PEER);
      await node.call(start, { dir });
      const ms = await node.call(addUp, 'visits', count, OUTSTANDING);
      await node.call(stop);
      return { perS: (1_000 * count) / ms };
    }),
  );
