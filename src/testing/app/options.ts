/** The options of `testApp`, and their validation. */
import { HearsayError } from '../../../crdts/errors/error.ts';
import { type IssueOptions, issueToken } from '../../platform/auth/issuer.ts';
import { generateKey } from '../../platform/auth/key.ts';
import { checkSpaceName } from '../../core/cluster/space-name.ts';
import type { Collection } from '../../app/collections/collection.ts';
import { type Definition, isDefinition } from '../../app/collections/schema/definition.ts';
import type { RemoteCollection } from '../../app/collections/remote/remote-collection.ts';
import type { RemoteSpace } from '../../api/client/space.ts';
import { isRecord, isSchema } from '../../app/collections/schema/schema.ts';
import type { OpenOptions } from '../../runtime/options/options.ts';
import { accessFrom, type Authorization } from '../../runtime/spaces/rights/authorize.ts';
import { splitRules } from '../../api/store/features/rule-options.ts';
import type { Space } from '../../api/store/space/space-api.ts';
import type { Store } from '../../api/store/store.ts';
import type { Random } from '../kit/random.ts';

/** The results of `defineCollection`, under names of your choice. */
export type Definitions = Readonly<Record<string, Definition>>;

export type Collections<D extends Definitions> = { readonly [Name in keyof D]: Collection<D[Name]['fields']> };

/** As for `issueToken`. Without `read`, `write` and `spaces`, the user may write everything in the tested space. */
export type UserRights = Omit<IssueOptions, 'user'>;

/** To report a violation, return false or, better, a message. */
export type CheckResult = boolean | string | undefined | void;

/** The data on a member. `store` is a `Space` if the option `space` or `spaces` is set. */
export interface AppMember<D extends Definitions = Definitions> {
  readonly store: Store | Space;
  readonly collections: Collections<D>;
}

export type IsKept = (member: Store | Space, device: Store | Space) => boolean | Promise<boolean>;

/** One run of the app on a user's device. */
export interface AppDevice<D extends Definitions = Definitions, State = unknown> {
  readonly user: string;
  /** A real leaf with the user's token. */
  readonly store: Store;
  /** The space that the user works in: one of the option `spaces`, and without that option `store`. */
  readonly space: Store | Space;
  /** The collections of `space`. */
  readonly collections: Collections<D>;
  /** The result of `start`. */
  readonly state: State;
  readonly random: Random;
  /**
   * Extends law 5 to work that is not a plain write, such as a document's text or a file's contents. Call it when the app
   * tells the user that `what` is saved. At the end of the run, `isKept` must find the work on the member, or in what this
   * device's store lists as unsaved. It is not asked if the device was lost while it had unsent writes. For a file, pass
   * its key as `fileKey`: it is then not asked either if the user has undone a change of that file since.
   */
  readonly expectSaved: (what: string, isKept: IsKept, fileKey?: string) => void;
}

/**
 * Something that a user does. If it returns a promise, the story goes on meanwhile. It may await the store and timers,
 * but no real I/O. An error fails the test, unless it reports a missing right, a limit, a closed or offline store, or a
 * take that is `SoldOut` or `ShareUnreachable`.
 */
export type AppAction<D extends Definitions = Definitions, State = unknown> = (device: AppDevice<D, State>) => unknown;

/**
 * A program beside the app that uses the HTTP API, with admin rights. The story goes on while it waits. An error fails the
 * test, unless it reports a refusal by the rules, a refused take, a lost connection or members that are out of reach.
 */
export type AppScript<D extends Definitions = Definitions> = (script: {
  /** A `hearsay/client` for one of the app's spaces. */
  readonly client: RemoteSpace;
  /** The collections of `client`. */
  readonly collections: { readonly [Name in keyof D]: RemoteCollection<D[Name]['fields']> };
  readonly random: Random;
}) => unknown;

export interface AppVersion<D extends Definitions = Definitions, State = unknown> {
  /** A result of `defineSchema`, or collections under names of your choice. */
  readonly collections: D | { readonly collections: D; readonly prefixes: readonly string[] };
  /** Runs whenever the app starts on a device. With `spaces`, it runs whenever a space is opened. Open documents here. */
  readonly start?: ((device: Omit<AppDevice<D>, 'state'>) => State | Promise<State>) | undefined;
  /** The names appear in the story of a failure. */
  readonly actions: Readonly<Record<string, AppAction<D, State>>>;
}

export interface AppTestOptions<
  D extends Definitions = Definitions,
  State = unknown,
  OldD extends Definitions = Definitions,
  OldState = unknown,
> extends AppVersion<D, State> {
  /** From 1 to 8 users, each with one device. With a list, the user starts with its first rights, and is moved among them. */
  readonly users: Readonly<Record<string, UserRights | readonly UserRights[]>>;
  /** The members' write rules, as for the option `validate` of `open`. */
  readonly rules?: OpenOptions['validate'];
  /** Writers that use HTTP, by name. They run between the users' steps, which checks law 13. Default: none. */
  readonly scripts?: Readonly<Record<string, AppScript<D>>> | undefined;
  /** The version before this one. Devices start with either, and switch when they restart. */
  readonly previous?: AppVersion<OldD, OldState> | undefined;
  /** Set it if the app offers undo. Users then also undo their steps, which checks law 4. Default: false. */
  readonly hasUndo?: boolean | undefined;
  /** Users also redo what they have undone. It needs `hasUndo`. Default: false. */
  readonly hasRedo?: boolean | undefined;
  /** Each device is a browser with 1 to 4 tabs, whose leader may die at any message. Default: a leaf in Node. */
  readonly tabs?: number | undefined;
  /**
   * Further faults. With `outage`, members stop and return. With `storage`, which needs `tabs`, IndexedDB is away or full
   * for a while. With `deletedSpace`, which needs `spaces`, a space is deleted. With `distance`, a device's round
   * trips take 80 ms. Default: none.
   */
  readonly faults?: readonly ('outage' | 'storage' | 'deletedSpace' | 'distance')[] | undefined;
  /**
   * With `members`, the app has no devices: each user works on a member of their own, which may lose its network. Rights and
   * rules do not apply there. With `restore`, each story loses all members, and restores them from a backup. That checks law 15
   * in place of the other laws. With `mistake`, offline users delete rows and undo that, which checks law 16 instead. None can
   * be combined with `faults`. Default: `everyday`.
   */
  readonly scenario?: 'everyday' | 'members' | 'restore' | 'mistake' | undefined;
  /** Writes the initial data on a member, once for each of `spaces`. */
  readonly setup?: ((member: AppMember<D>) => unknown) | undefined;
  /** Checked on a member at the end of each run, when all devices have synced, once for each of `spaces`. */
  readonly invariant?: ((member: AppMember<D>) => CheckResult | Promise<CheckResult>) | undefined;
  /** Runs the app in this named space. Default: the default space. */
  readonly space?: string | undefined;
  /**
   * Runs the app in 1 to 8 named spaces, which each device opens with `store.space`. Each lists what `authorize` answers
   * for its users, as in `{ 'team:7': { ann: 'write', bob: ['write', 'read', null] } }`. With a list, the user starts with
   * its first right, and is moved among them. Users then also close and drop spaces, and sign out.
   */
  readonly spaces?:
    | Readonly<Record<string, Readonly<Record<string, Authorization | readonly Authorization[]>>>>
    | undefined;
  /** From 1 to 5. Default: 1, and one for each user in the scenario `members`. */
  readonly members?: number | undefined;
  /** The length of each story, from 1 to 1,000. Default: 40. */
  readonly steps?: number | undefined;
  /** Default: 20. */
  readonly runs?: number | undefined;
  /** The seed of the first run. Each further run takes the next one. Default: random. */
  readonly seed?: number | undefined;
  /** Runs only the steps with these numbers of the story of `seed`, once. A failure says what to pass. */
  readonly replay?: readonly number[] | undefined;
}

/** A validated version, with the collections of its schema. */
export interface Version extends AppVersion {
  readonly collections: Definitions;
}

/** Validated options, with defaults applied. */
export interface App extends Pick<AppTestOptions, 'rules' | 'setup' | 'invariant' | 'space' | 'replay'> {
  /** The current version is first. */
  readonly versions: readonly [Version, ...Version[]];
  readonly users: ReadonlyMap<string, readonly IssueOptions[]>;
  /** By space and user. Empty without the option. */
  readonly spaces: ReadonlyMap<string, ReadonlyMap<string, readonly Authorization[]>>;
  readonly scripts: Readonly<Record<string, AppScript>>;
  readonly hasUndo: boolean;
  readonly hasRedo: boolean;
  /** 0 for leaves in Node. */
  readonly tabs: number;
  readonly faults: NonNullable<AppTestOptions['faults']>;
  readonly scenario: NonNullable<AppTestOptions['scenario']>;
  readonly members: number;
  readonly steps: number;
  readonly runs: number;
  readonly seed: number;
}

const VERSION_OPTIONS = ['collections', 'start', 'actions'];
const OPTIONS = [
  ...VERSION_OPTIONS,
  ...'users rules scripts previous hasUndo hasRedo tabs faults scenario setup invariant space spaces members steps runs seed replay'.split(
    ' ',
  ),
];

function refuse(isWrong: boolean, text: string): void {
  if (isWrong) throw new HearsayError('InvalidOption', text);
}

/** Rejects invalid options, so that a test cannot pass without testing anything. Throws `InvalidOption`. */
export function checkApp(options: AppTestOptions): App {
  const current = checkVersion(options, 'testApp', OPTIONS);
  const { previous, rules, setup, invariant, space, replay, hasUndo = false, steps = 40 } = options;
  // The default rights of the users name the space.
  if (space !== undefined) explain('`space` is invalid.', () => checkSpaceName(space));
  const users = usersOf(options);
  const isOnMembers = options.scenario === 'members';
  const { members = isOnMembers ? users.size : 1 } = options;
  refuse(
    isOnMembers && users.size > Math.min(members, 5),
    'The scenario `members` needs a member for each user, and has at most 5.',
  );
  const { runs = replay === undefined ? 20 : 1, seed = Math.floor(Math.random() * 2 ** 31) } = options;
  const earlier = previous === undefined ? [] : [checkVersion(previous, '`previous`', VERSION_OPTIONS)];
  checkFunctions({ setup, invariant });
  checkInteger('members', members, 1, 5);
  checkInteger('steps', steps, 1, 1_000);
  checkInteger('runs', runs, 1, 2 ** 32);
  checkInteger('seed', seed, 0, 2 ** 52);
  refuse(typeof hasUndo !== 'boolean', '`hasUndo` must be true or false.');
  explain('`rules` is invalid.', () => splitRules({ validate: rules }));
  if (replay !== undefined) {
    refuse(options.seed === undefined || runs !== 1, '`replay` needs the `seed` of the failure, and runs only once.');
    refuse(!Array.isArray(replay), '`replay` must be a list of step numbers.');
    // The mistakes are further steps, one for each user.
    const last = steps + (options.scenario === 'mistake' ? users.size : 0);
    for (const number of replay) checkInteger('replay', number, 1, last);
  }
  const spaces = spacesOf(options, users);
  return {
    versions: [current, ...earlier],
    users,
    spaces,
    rules,
    setup,
    invariant,
    space,
    replay,
    hasUndo,
    members,
    steps,
    runs,
    seed,
    scripts: scriptsOf(options),
    ...eventsOf(options),
  };
}

function scriptsOf({ scripts = {} }: AppTestOptions): App['scripts'] {
  const areFunctions = isRecord(scripts) && Object.values(scripts).every((script) => typeof script === 'function');
  refuse(!areFunctions, '`scripts` must be an object of functions.');
  return scripts;
}

const FAULTS = ['outage', 'storage', 'deletedSpace', 'distance'];

function eventsOf(options: AppTestOptions): Pick<App, 'hasRedo' | 'tabs' | 'faults' | 'scenario'> {
  const { hasUndo, hasRedo = false, tabs, faults = [], spaces, scenario = 'everyday' } = options;
  refuse(typeof hasRedo !== 'boolean', '`hasRedo` must be true or false.');
  refuse(hasRedo && !hasUndo, '`hasRedo` needs `hasUndo`.');
  if (tabs !== undefined) checkInteger('tabs', tabs, 1, 4);
  const areKnown = Array.isArray(faults) && faults.every((each) => FAULTS.includes(each));
  refuse(!areKnown, `\`faults\` takes a list with any of ${FAULTS.join(', ')}.`);
  refuse(faults.includes('storage') && tabs === undefined, 'The fault `storage` needs `tabs`.');
  refuse(faults.includes('deletedSpace') && spaces === undefined, 'The fault `deletedSpace` needs `spaces`.');
  refuse(
    !['everyday', 'members', 'restore', 'mistake'].includes(scenario),
    '`scenario` must be everyday, members, restore or mistake.',
  );
  refuse(
    scenario === 'members' && (tabs ?? spaces ?? options.previous) !== undefined,
    'The scenario `members` has no devices. Omit `tabs`, `spaces` and `previous`.',
  );
  refuse(
    scenario !== 'everyday' && faults.length > 0,
    `The scenario \`${scenario}\` has its own faults. Omit \`faults\`.`,
  );
  return { hasRedo, tabs: tabs ?? 0, faults, scenario };
}

function checkVersion(version: AppVersion, owner: string, names: readonly string[]): Version {
  refuse(!isRecord(version), `${owner} takes an object with the options ${names.join(', ')}.`);
  for (const name of Object.keys(version))
    refuse(!names.includes(name), `${owner} has no option ${name}. Its options are ${names.join(', ')}.`);
  const { actions, start } = version;
  const collections = (isSchema(version.collections) ? version.collections : version).collections as Definitions;
  refuse(
    !isRecord(collections) || !Object.values(collections).every(isDefinition),
    `${owner} needs \`collections\`: a schema, or an object whose values come from defineCollection(), such as { todos }.`,
  );
  refuse(!isRecord(actions) || Object.keys(actions).length === 0, `${owner} needs at least one action.`);
  for (const [name, action] of Object.entries(actions))
    refuse(typeof action !== 'function', `The action \`${name}\` must be a function.`);
  checkFunctions({ start });
  return { collections, start, actions };
}

function checkFunctions(functions: Record<string, unknown>): void {
  for (const [name, value] of Object.entries(functions))
    refuse(value !== undefined && typeof value !== 'function', `\`${name}\` must be a function.`);
}

function checkInteger(name: string, value: number, min: number, max: number): void {
  refuse(!Number.isInteger(value) || value < min || value > max, `\`${name}\` takes integers from ${min} to ${max}.`);
}

function explain(text: string, check: () => unknown): void {
  try {
    check();
  } catch (error) {
    throw new HearsayError('InvalidOption', `${text} ${(error as Error).message}`, {}, error);
  }
}

function usersOf({ users, space }: AppTestOptions): App['users'] {
  const count = isRecord(users) ? Object.keys(users).length : 0;
  refuse(count < 1 || count > 8, 'testApp needs 1 to 8 `users`, such as { ann: {}, bob: { read: [""] } }.');
  const everything: UserRights = space === undefined ? { write: [''] } : { spaces: [{ name: space, mode: 'write' }] };
  const key = generateKey();
  const complete = (user: string, rights: UserRights): IssueOptions => {
    refuse(!isRecord(rights), `The rights of ${user} must be an object with options of issueToken().`);
    const isProvided = (rights.read ?? rights.write ?? rights.spaces) !== undefined;
    const options = { ...(isProvided ? {} : everything), ...rights, user };
    explain(`The rights of ${user} are invalid.`, () => issueToken(key, options));
    return options;
  };
  return new Map(
    Object.entries(users).map(([user, userRights]) => {
      const all = [userRights].flat().map((rights) => complete(user, rights));
      refuse(all[0] === undefined, `The list of the rights of ${user} is empty.`);
      refuse(
        space !== undefined && all[0]?.spaces === undefined,
        `The first rights of ${user} need \`spaces\`, because \`read\` and \`write\` apply to the default space.`,
      );
      return [user, all];
    }),
  );
}

function spacesOf({ spaces, space }: AppTestOptions, users: App['users']): App['spaces'] {
  if (spaces === undefined) return new Map();
  const count = isRecord(spaces) ? Object.keys(spaces).length : 0;
  refuse(count < 1 || count > 8, "`spaces` takes 1 to 8 spaces, such as { 'team:7': { ann: 'write' } }.");
  refuse(space !== undefined, 'Pass either `space` or `spaces`.');
  for (const [user, all] of users)
    refuse(
      all.some((rights) => rights.spaces !== undefined),
      `The token of ${user} lists spaces. Give these rights in the option \`spaces\` instead.`,
    );
  const rightsIn = (name: string, user: string, rights: unknown): Authorization[] => {
    const all = [rights].flat() as Authorization[];
    refuse(!users.has(user), `The space ${name} lists ${user}, who is not one of the \`users\`.`);
    refuse(all.length === 0, `The list of the rights of ${user} in ${name} is empty.`);
    for (const right of all) explain(`A right of ${user} in ${name} is invalid.`, () => accessFrom(right));
    return all;
  };
  return new Map(
    Object.entries(spaces).map(([name, listed]) => {
      explain('`spaces` has an invalid name.', () => checkSpaceName(name));
      refuse(!isRecord(listed), `The space ${name} needs the rights of its users, such as { ann: 'write' }.`);
      return [name, new Map(Object.entries(listed).map(([user, rights]) => [user, rightsIn(name, user, rights)]))];
    }),
  );
}
