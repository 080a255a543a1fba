/** Checks the model of test/support/one-delete: its laws hold, its stories end as users expect, and each part is needed. */
import { describe, expect, test } from 'vitest';
import { isDefaultSeed, runs, SEED } from '../../../support/effort.ts';
import {
  everyHistory,
  play,
  randomHistory,
  type Rows,
  screenOf,
  start,
  type World,
} from '../../../support/one-delete/histories.ts';
import type { Switch } from '../../../support/one-delete/writing.ts';
import { excuse } from '../../../support/test-app/excuses.ts';

/** How often steps are chosen. */
const REUSE = { insert: 9, delete: 4, uninsert: 0 };
const EAGER = { close: 9, expire: 9 };
const PLAIN = { deliver: 0, take: 0, give: 0, recode: 0 };

const violationsIn = (worlds: Iterable<World>, excused: readonly string[] = []): string[] =>
  Array.from(worlds, ({ broken, story }) =>
    [...broken].filter((law) => !excused.includes(law)).map((law) => `${law}: ${story}`),
  ).flat();

function* histories(count: number, switches: Switch[] = [], weights = {}): Generator<World> {
  for (let run = 0; run < runs(count); run++) yield randomHistory(SEED * 1_000 + run, switches, weights);
}

describe('the laws hold', () => {
  test.each([
    ['in random histories', {}],
    ['if amounts often change', { add: 9, deliver: 6, take: 6, give: 4 }],
  ])('%s', (_, weights) => {
    expect(violationsIn(histories(40, [], weights))).toEqual([]);
  });

  test('if ids and values are often used again', () => {
    const worlds = [...histories(40, [], { ...REUSE, recode: 6, restore: 6, move: 6 })];
    // About one such history in a hundred shows a part of a deleted row in the next one with its id.
    for (const world of worlds) {
      // That needs an insert before the first broken law, where the story ends.
      const excused = !isDefaultSeed && world.story.includes(' insert ') ? ['deleted', 'fresh'] : [];
      if (excused.some((law) => world.broken.has(law))) excuse('F170');
      expect(violationsIn([world], excused)).toEqual([]);
    }
  });

  test('in every history of two steps', () => {
    expect(violationsIn(everyHistory(start(), 2))).toEqual([]);
  });

  test('if a node erases a key, except that the next row adopts its children', () => {
    expect(violationsIn(histories(20, ['erasesKeys']), ['deleted', 'fresh'])).toEqual([]);
  });

  test('if a purge does not wait, except that it may erase a moved or restored row', () => {
    expect(violationsIn(histories(20, ['purgeDoesNotWait']), ['kept', 'steady', 'reported'])).toEqual([]);
  });
});

test.each<[string, Switch, string, number, Record<string, number>?]>([
  ['a delete erases', 'deleteErases', 'no loss', 2],
  ['a mark hides what its author could not see', 'markSeesHidden', 'no loss', 27],
  ['a mark skips what is covered', 'markSkipsCovered', 'whole', 43, { ...REUSE, ...PLAIN, restore: 9, purge: 0 }],
  ['a mark has no totals', 'markHasNoTotals', 'counted', 2, { add: 9 }],
  ['a mark has only the totals of its own row', 'childrenHaveNoTotals', 'counted', 5, { add: 9 }],
  ['a deleted row keeps its id', 'reservesIds', 'free', 1],
  ['a deleted row keeps its unique value', 'reservesValues', 'free', 3],
  ['an insert erases the old row', 'insertErases', 'no loss', 5],
  ['an insert extends an old chain', 'insertExtendsChain', 'counted', 4, { insert: 9, uninsert: 4, add: 4 }],
  ['concurrent inserts share a generation', 'numbersGenerations', 'stock', 3, { insert: 9, take: 9 }],
  ['a write replaces covered values', 'replacesCovered', 'fresh', 1, { ...REUSE, ...PLAIN, move: 9 }],
  ['members list nothing', 'onlyLeavesList', 'no loss', 3],
  ['dismissing erases while the row can return', 'dismissesEarly', 'whole', 20],
  ['a closed mark can be restored', 'restoresLate', 'kept', 12, { ...EAGER, ...PLAIN, restore: 2, purge: 0 }],
  ['a purge does not wait for the other replicas', 'purgeDoesNotWait', 'kept', 10, EAGER],
  ['a purge erases all under the mark', 'purgesAll', 'no loss', 1],
  ['a purge resets only the chains that have not grown', 'purgeForgetsTotals', 'counted', 1, { add: 9 }],
  [
    'a restore is checked without its children',
    'checksOnlyWrittenRow',
    'unique',
    12,
    { ...REUSE, restore: 9, recode: 9, purge: 0 },
  ],
  ['a move is not checked for unique values', 'checksNoMoves', 'unique', 115, { ...REUSE, move: 9, recode: 9 }],
])('a law breaks if %s', (_, name, law, seed, weights) => {
  expect([...randomHistory(seed, [name], weights).broken]).toContain(law);
  expect([...randomHistory(seed, [], weights).broken]).toEqual([]);
});

describe('stories', () => {
  const PROJECT: Rows = { 'projects/1': undefined };
  const TREE: Rows = { ...PROJECT, 'tasks/1': 'projects/1' };
  const OLD = 'added=5 count=4 name=old';

  /** Each scene is a script, and then what one replica shows of a row and lists as unsaved. */
  const STORIES: [name: string, rows: Rows, ...scenes: [script: string, me: number, row: string, screen: string][]][] =
    [
      [
        'work that a delete has not seen is listed, and returns with the row',
        TREE,
        [
          '2 set p1 name=green count=10 count=3; 2 insert t2 name=new parent=p1; 1 delete p1; sync',
          2,
          'p1',
          '| count=13 name=green/new parent=p1',
        ],
        ['1 restore p1; sync', 2, 'p1', 'added=5 count=17 name=green |'],
      ],
      [
        'an undone insert hides a row that was moved there',
        TREE,
        ['1 insert p2 name=p; sync; 0 set t1 parent=p2; 1 uninsert p2; sync', 0, 't1', '| parent=p2'],
        ['0 restore p2', 0, 't1', 'added=5 code=x count=4 name=old parent=p2 |'],
      ],
      [
        'an id is used again, without the old children',
        TREE,
        ['1 delete p1; sync; 2 insert p1 name=bob count=1 stock=2; sync', 1, 'p1', 'added=2 count=1 name=bob |'],
        ['sync', 1, 't1', '|'],
      ],
      [
        'my delete spares your row with the same id',
        {},
        ['0 insert p1 name=ann count=1; 0 delete p1; 1 insert p1 name=bob; settle', 0, 'p1', 'name=bob |'],
      ],
      [
        'a row that is entered twice is reported',
        {},
        [
          '0 insert p1 name=soil count=3; 1 insert p1 name=soil count=3; sync',
          0,
          'p1',
          'count=6 name=soil/soil twice |',
        ],
        ['0 insert p2 name=link; 1 insert p2 name=link; sync', 0, 'p2', 'name=link/link |'],
      ],
      [
        'a late photo shows in the next row, unless it was dismissed',
        PROJECT,
        ['0 delete p1; 0 purge p1; 1 set p1 photo=lab; sync', 1, 'p1', '| photo=lab'],
        ['0 insert p1 name=new; sync', 1, 'p1', 'name=new photo=lab |'],
        ['0 delete p1; 1 set p1 photo=field; settle; 0 insert p1 name=third; sync', 1, 'p1', 'name=third |'],
      ],
      [
        'late deliveries are listed, and neither they nor late takes reach the next row',
        PROJECT,
        ['0 delete p1; 2 set p1 added=10 added=3 taken=6; sync', 2, 'p1', '| added=13'],
        ['1 insert p1 name=new stock=1; sync', 2, 'p1', 'added=1 name=new | added=13'],
      ],
      [
        'a restore brings back late deliveries and takes',
        PROJECT,
        [
          '0 delete p1; 2 set p1 added=10 taken=6; sync; 0 restore p1; sync',
          2,
          'p1',
          'added=15 count=4 name=old taken=6 |',
        ],
      ],
      [
        "a restore is refused if a child's unique value has been used again",
        { ...TREE, 'projects/2': undefined },
        ['1 delete p1; sync; 0 insert t2 name=new code=x parent=p2; 1 restore p1', 1, 'p1', `${OLD} |`],
        ['sync', 1, 'p1', '|'],
      ],
    ];

  test.each(STORIES)('%s', (_, rows, ...scenes) => {
    const world = start([], rows);
    for (const [script, me, row, screen] of scenes) expect(screenOf(play(world, script), me, row)).toBe(screen);
    expect(violationsIn([play(world, 'settle')])).toEqual([]);
  });
});
