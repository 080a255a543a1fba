/** Plays random, exhaustive and written histories on the model of reading.ts, and checks the laws after each step. */
import { brokenLaws } from './laws.ts';
import { at, isInsertedTwice, KEYS, type Store, sumOf, viewOf } from './reading.ts';
import {
  type Action,
  actionsOf,
  arrivals,
  changeStock,
  insert,
  pull,
  type Replica,
  type Switch,
  unsavedOf,
  write,
} from './writing.ts';

export interface World {
  readonly replicas: readonly Replica[];
  readonly broken: Set<string>;
  /** The steps up to the first that broke a law. */
  story: string;
}

/** The rows that all replicas have at first, each with its parent. */
export type Rows = Record<string, string | undefined>;

const ZERO = [0, 0, 0];
const ROWS: Rows = {
  'projects/1': undefined,
  'projects/2': undefined,
  'tasks/1': 'projects/1',
  'comments/1': 'tasks/1',
};

export function start(switches: readonly Switch[] = [], rows = ROWS): World {
  const empty = { switches: new Set(switches), clock: ZERO, closed: [ZERO, ZERO, ZERO], store: [], log: [] };
  const replicas = [0, 1, 2].map((me): Replica => ({ ...empty, me }));
  for (const [key, parent] of Object.entries(rows)) {
    const code = key === 'tasks/1' && { code: 'x' };
    insert(replicas[2]!, key, { name: 'old', count: 4, stock: 5, ...(parent && { parent }), ...code });
  }
  for (const me of [0, 1]) pull(replicas[me]!, replicas[2]!);
  return { replicas, broken: new Set(), story: '' };
}

function step(world: World, me: number, [kind, subject, run]: Action): void {
  const r = world.replicas[me]!;
  const before = { ...r };
  if (world.broken.size === 0) world.story += `${me} ${kind} ${subject}; `;
  run(r);
  if (r.log.length > before.log.length) for (const law of brokenLaws(r, before, world.replicas)) world.broken.add(law);
}

const pullFrom = (world: World, from: number): Action => ['pulls', `${from}`, (r) => pull(r, world.replicas[from]!)];

function sync(world: World): void {
  for (const leaf of [1, 2]) step(world, 0, pullFrom(world, leaf));
  for (const leaf of [1, 2]) step(world, leaf, pullFrom(world, 0));
}

/** Everybody syncs, waits and dismisses. Then only what is shown may be stored. */
function settle(world: World): World {
  for (let round = 0; round < 12; round++) {
    sync(world);
    const { store } = world.replicas[0]!;
    if (viewOf(store).shown.length === store.length) return world;
    for (const r of world.replicas)
      for (const kinds of [/dismiss|close/, /expire/]) {
        const actions = actionsOf(r).filter(([kind]) => kinds.test(kind));
        step(world, r.me, [kinds.source, 'all', (r) => actions.forEach(([, , run]) => run(r))]);
      }
  }
  world.broken.add('freed');
  return world;
}

/** `given` says how often some kinds of action are chosen. The others get a random weight from 0 to 3. */
export function randomHistory(seed: number, switches: readonly Switch[], given: Record<string, number> = {}): World {
  let state = Math.imul(seed, 0x9e3779b1) | 1;
  const random = (count: number): number => {
    state ^= state << 13;
    state ^= state >>> 17;
    state ^= state << 5;
    return (state >>> 8) % count;
  };
  const pick = <T>(list: readonly T[]): T | undefined => list[random(list.length)];
  const world = start(switches);
  const weights = { ...given };
  const syncsInTen = 2 + random(5);
  const keys = KEYS.filter(() => random(4) > 0);
  for (let count = 0; count < 50; count++) {
    const me = random(3);
    const other = (me + 1 + random(2)) % 3;
    const r = world.replicas[me]!;
    const actions =
      random(10) < syncsInTen
        ? [pullFrom(world, other), ...arrivals(r, world.replicas[other]!)]
        : actionsOf(r).filter(([, key]) => key === '' || keys.includes(key));
    const kinds = [...new Set(actions.map(([kind]) => kind))];
    const chosen = pick(kinds.flatMap((kind) => Array<string>((weights[kind] ??= random(4))).fill(kind)));
    step(world, me, pick(actions.filter(([kind]) => kind === chosen)) ?? pullFrom(world, other));
  }
  return settle(world);
}

/** Yields every history of `depth` steps of replicas 0 and 1 on a project and a task. Steps that commute are tried once. */
export function* everyHistory(world: World, depth: number, first = 0): Generator<World, void> {
  if (depth === 0) return yield settle(world);
  for (const me of [0, 1]) {
    const r = world.replicas[me]!;
    const local = me < first ? [] : actionsOf(r).filter(([, key]) => /^$|^[pt].*1$/.test(key));
    for (const action of [...local, ...arrivals(r, world.replicas[1 - me]!)]) {
      const next = { ...world, replicas: world.replicas.map((each) => ({ ...each })), broken: new Set(world.broken) };
      step(next, me, action);
      yield* everyHistory(next, depth - 1, local.includes(action) ? me : 0);
    }
  }
}

const keyOf = (short: string): string | undefined => KEYS.find((key) => `${key[0]}${key.at(-1)}` === short);

/** Such as `added=3 count=14 name=bob`. Amounts are summed, and the values of a conflict are joined by `/`. */
function textOf(entries: Store): string {
  const fields = [...new Set(entries.map(({ field }) => field))].filter((field) => !/^(id|stock|~.*)$/.test(field));
  const valueOf = (field: string): string => {
    const values = entries.filter((entry) => entry.field === field);
    if (/count|added|taken/.test(field)) return `${sumOf(values)}`;
    const texts = values.map(({ value }) => String(value).replace(/^(.)\w+\//, '$1'));
    return texts.sort().join('/');
  };
  return fields
    .sort()
    .map((field) => `${field}=${valueOf(field)}`)
    .join(' ');
}

/** Returns what a replica shows of a row, and after `|` what it lists as unsaved. */
export function screenOf(world: World, me: number, short: string): string {
  const r = world.replicas[me]!;
  const key = keyOf(short)!;
  const twice = isInsertedTwice(r.store, key) ? ' twice' : '';
  return `${textOf(at(viewOf(r.store).shown, key))}${twice} | ${textOf(unsavedOf(r))}`.trim();
}

/** Plays steps such as `1 insert p1 name=a; sync; 0 set p1 count=2; 2 delete p1; settle`. */
export function play(world: World, script: string): World {
  for (const line of script.split(';')) {
    const [who = '', kind = '', short = '', ...pairs] = line.trim().split(' ');
    const [me, key] = [Number(who), keyOf(short)!];
    const values = pairs.map((pair) => pair.split('=') as [string, string]);
    const fields = values.map(([field, value]) => [field, keyOf(value) ?? value] as const);
    const set = (r: Replica): void => {
      for (const [field, value] of fields)
        if (field === 'added' || field === 'taken')
          changeStock(r, at(viewOf(r.store).shown, key, 'stock')[0]!, field, Number(value));
        else write(r, key, field, value);
    };
    if (who === 'sync') sync(world);
    else if (who === 'settle') settle(world);
    else if (kind === 'insert') step(world, me, [kind, key, (r) => insert(r, key, Object.fromEntries(fields))]);
    else if (kind === 'set') step(world, me, [kind, key, set]);
    else step(world, me, actionsOf(world.replicas[me]!).find((action) => action[0] === kind && action[1] === key)!);
  }
  return world;
}
