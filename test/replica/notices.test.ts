/** The limit on notices of refused writes, which users share. */
import { expect, test } from 'vitest';
import { actorFrom } from '../../crdts/dot.ts';
import { type Edit, Engine } from '../../crdts/engine.ts';
import { MemoryStore } from '../../crdts/memory.ts';
import { endOfPrefix, keyPrefix, typed } from '../../crdts/path.ts';
import { ofKind } from '../../crdts/record.ts';
import { encodeValue } from '../../crdts/types/register.ts';
import { noticesOf } from '../../src/cluster/notices.ts';
import { Notices } from '../../src/replica/rules/notices.ts';

const nodeOf = (leaf: number): string => `${leaf}`.padStart(32, '0');

test.each([
  ['while the member runs', false],
  ['across restarts', true],
])('a user with many leaves displaces only her own notices, %s', (_, isRestarting) => {
  const engine = new Engine(new MemoryStore());
  const actor = actorFrom(new Uint8Array(8).fill(1));
  engine.begin(actor);
  let time = 0;
  const write = (edit: Edit): void => void engine.apply(edit, ++time);
  const start = (): Notices => new Notices(engine, write, () => time, 4);
  const running = start();
  const path = typed(keyPrefix('a'), 'register');
  const users = ['bob', 'ann', 'ann', 'ann', 'ann', 'ann', 'ann', 'eve'];
  for (const [leaf, user] of users.entries()) {
    const added = [{ actor, n: 1, time: 1, kind: 'live', body: encodeValue(1), expires: 0 }] as const;
    const token = { id: `${leaf}`, user, mode: 'write', prefixes: [''], expiresMs: null } as const;
    const changes = [{ path, before: [], after: added, added }];
    (isRestarting ? start() : running).add(nodeOf(leaf), changes, { path, key: 'a', reason: 'No.' }, token);
  }
  const hasNotice = (leaf: number): boolean => {
    const prefix = noticesOf(nodeOf(leaf));
    return [...engine.rows(prefix, endOfPrefix(prefix))].some(([, row]) => ofKind(row.entries, 'live').length > 0);
  };
  expect([...users.keys()].filter(hasNotice)).toEqual([0, 5, 6, 7]);
});
