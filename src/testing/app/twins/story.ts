/**
 * The story of a lost cluster. It depends only on the seed and the options, and any subset of its steps is a valid story.
 *
 *     early ──backup──▶ late ──the members are lost──▶ outage ──restart or restore──▶ return
 *
 * Tests and users keep a story as its seed and step numbers. So a change to the order or the number of the random draws
 * changes the stories that they replay.
 */
import type { IssueOptions } from '../../../platform/auth/issuer.ts';
import { accessFrom, type Authorization } from '../../../runtime/spaces/rights/authorize.ts';
import { Random } from '../../kit/random.ts';
import type { App, Version } from '../options.ts';
import { coversKey, holdsAll, prefixesFrom } from '../../../core/cluster/prefixes.ts';

export type Phase = 'early' | 'late' | 'outage' | 'mistake' | 'return';

type Event =
  | { readonly type: 'act'; readonly count: number }
  | { readonly type: 'script' | 'undo' | 'redo' | 'online' | 'mistake' }
  /** Without `isAbrupt`, the device first waits for the validation results on its writes. */
  | { readonly type: 'offline'; readonly isAbrupt: boolean }
  | { readonly type: 'restart'; readonly isCrash: boolean }
  | Return;

export interface Return {
  readonly type: 'return';
  readonly isSlow: boolean;
  /** The app has been restarted, and has opened none of the option `spaces`. */
  readonly areSpacesClosed: boolean;
  /** What crashes after the device has sent `messageCount` messages. */
  readonly crash: 'nothing' | 'device' | 'leader' | 'member';
  readonly messageCount: number;
}

export type TwinStep = Event & {
  /** Its place in the whole story, from 1. */
  readonly number: number;
  readonly phase: Phase;
  readonly user: string;
  readonly seed: number;
  readonly pauseMs: number;
};

/** What a user may do in one space. `read` includes `write`. */
export interface Access {
  readonly read: readonly string[];
  readonly write: readonly string[];
}

/** What is fixed for one user throughout a story. */
export interface Role {
  readonly user: string;
  readonly version: Version;
  readonly token: IssueOptions;
  /** What `authorize` answers, by space. */
  readonly answers: ReadonlyMap<string, Authorization>;
  /** By the app's spaces that the user may read. Undefined stands for the space of the store. */
  readonly access: ReadonlyMap<string | undefined, Access>;
  /** The device is in sync when the members are lost. The keepers together hold every key that any user may write. */
  readonly isKeeper: boolean;
}

const PAUSES_MS = [1, 2, 10, 30, 100, 400, 1_500];

export const isUnder = (key: string, prefixes: readonly string[]): boolean =>
  coversKey(prefixes, key) || holdsAll(prefixes, [key]);

/** The spaces that the app works in. */
export const spacesOf = ({ spaces }: App): (string | undefined)[] =>
  spaces.size === 0 ? [undefined] : [...spaces.keys()];

export function twinStoryOf(app: App, seed: number): TwinStep[] {
  const random = Random.of(seed, 7);
  const users = [...app.users.keys()];
  const returning = shuffled(users, random);
  const length = Math.max(0, app.steps - users.length);
  const [backupAt, lossAt] = [random.pick([0, 0.2, 0.4]) * length, random.pick([0.7, 0.8, 1]) * length];
  const offline = new Set<string>();
  let isUndoing = false;
  let user = random.pick(users);
  return Array.from({ length: app.steps }, (_, i): TwinStep => {
    const phase = i >= length ? 'return' : i >= lossAt ? 'outage' : i >= backupAt ? 'late' : 'early';
    if (random.chance(0.6)) user = random.pick(users);
    const base = { number: i + 1, phase, user, seed: random.int(2 ** 32), pauseMs: random.pick(PAUSES_MS) } as const;
    if (phase === 'return') return { ...base, ...returnOf(app, random), user: returning[i - length] as string };
    const isServed = phase !== 'outage';
    const type = random.weighted({
      act: 14,
      script: isServed && Object.keys(app.scripts).length > 0 ? 3 : 0,
      undo: app.hasUndo ? 2 : 0,
      redo: app.hasRedo && isUndoing ? 8 : 0,
      offline: isServed && !offline.has(user) ? 1.5 : 0,
      online: isServed && offline.has(user) ? 2 : 0,
      restart: 0.7,
    });
    isUndoing = type === 'undo';
    if (type === 'offline') offline.add(user);
    if (type === 'online') offline.delete(user);
    if (type === 'act') return { ...base, type, count: random.chance(0.1) ? random.between(2, 6) : 1 };
    if (type === 'offline') return { ...base, type, isAbrupt: random.chance(0.2) };
    return type === 'restart' ? { ...base, type, isCrash: random.chance(0.6) } : { ...base, type };
  });
}

/** The same story, in which each user makes mistakes at the end of the outage (mistake.ts). */
export function mistakeStoryOf(app: App, seed: number): TwinStep[] {
  const story = twinStoryOf(app, seed);
  const mistakes = story
    .filter(({ phase }) => phase === 'return')
    .map(({ number, user, seed, pauseMs }): TwinStep => {
      return { type: 'mistake', phase: 'mistake', number: number + app.users.size, user, seed, pauseMs };
    });
  return [...story, ...mistakes];
}

const returnOf = ({ spaces, tabs }: App, random: Random): Return => ({
  type: 'return',
  isSlow: random.chance(0.3),
  areSpacesClosed: spaces.size > 0 && random.chance(0.2),
  crash: random.weighted({ nothing: 6, device: 1, leader: tabs > 1 ? 1 : 0, member: 1 }),
  messageCount: random.int(10),
});

/** Each user gets one of their rights, most often the first. */
export function rolesOf(app: App, seed: number): Role[] {
  const random = Random.of(seed, 8);
  const oneOf = <Item>(items: readonly Item[]): Item => (random.chance(0.5) ? (items[0] as Item) : random.pick(items));
  const kept = new Map<string | undefined, readonly string[]>();
  return shuffled([...app.users], random).map(([user, tokens]) => {
    const token = oneOf(tokens);
    const answers = new Map(Array.from(app.spaces, ([name, rights]) => [name, oneOf(rights.get(user) ?? [null])]));
    const all = spacesOf(app).map((name) => {
      const { read, write, isFromApp } = accessFrom(answers.get(name ?? '') ?? answerOf(app, token));
      return [name, { read: prefixesFrom(read, user), write: prefixesFrom(write, user), isFromApp }] as const;
    });
    const access = new Map(all.filter(([, { read }]) => read.length > 0));
    let isKeeper = false;
    for (const [name, { write }] of access) {
      const prefixes = kept.get(name) ?? [];
      isKeeper ||= write.some((prefix) => !isUnder(prefix, prefixes));
      kept.set(name, [...prefixes, ...write]);
    }
    return { user, version: oneOf(app.versions), token, answers, access, isKeeper };
  });
}

/** The rights that a token gives in the app's only space. */
function answerOf({ space, spaces }: App, { read, write, spaces: listed }: IssueOptions): unknown {
  if (spaces.size > 0) return null;
  return space === undefined ? { read, write } : listed?.find(({ name }) => name === space)?.mode;
}

const shuffled = <Item>(items: readonly Item[], random: Random): Item[] =>
  items
    .map((item) => ({ item, rank: random.next() }))
    .sort((a, b) => a.rank - b.rank)
    .map(({ item }) => item);
