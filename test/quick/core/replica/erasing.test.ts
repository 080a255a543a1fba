import { expect, test } from 'vitest';
import { clockOf } from '../../../../crdts/causality/clock.ts';
import type { Actor } from '../../../../crdts/causality/dot.ts';
import { Cover } from '../../../../crdts/deletes/cover.ts';
import { erasuresOf } from '../../../../crdts/deletes/erasing.ts';
import { fieldPrefix, keyPrefix, typed } from '../../../../crdts/encoding/path.ts';
import type { Entry } from '../../../../crdts/records/record.ts';
import type { Edit } from '../../../../crdts/records/records.ts';
import { addToCounter, chainOf, counterValue } from '../../../../crdts/types/counter.ts';

test('a purge erases a counter once, although its chain has grown since the delete', () => {
  const key = keyPrefix('lists/a');
  const path = typed(fieldPrefix(typed(key, 'map'), 'plays'), 'counter');
  let entries: readonly Entry[] = [];
  const write = ({ decide }: Edit, actor: string, n: number): void => {
    const dot = { actor: actor.repeat(8) as Actor, n };
    const { keep, kind, body, expires } = decide(entries, dot)!;
    entries = [...keep, { ...dot, time: n, kind, body, expires }];
  };
  write(addToCounter(path, 5), 'a', 1);
  const deletion = { seen: clockOf(entries), totals: entries.map(chainOf) } as unknown as Cover['deletions'][number];
  write(addToCounter(path, 2), 'a', 2);
  const records = { entries: () => [], scan: () => [[path, entries] as const] };
  const erasures = (): Edit[] => [...erasuresOf(records, new Cover(key, [deletion]))];
  for (const edit of erasures()) write(edit, 'b', 1);
  expect([counterValue(entries), erasures()]).toEqual([2n, []]);
});
