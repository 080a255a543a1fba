/** The options of `open` in a page, checked once. What a page cannot do is refused by name. */
import { HearsayError } from '../../crdts/error.ts';
import { checkHeld } from '../cluster/grants.ts';
import { check, hasMethods } from '../node/checks.ts';
import { checkName, checkOptionNames, checkShared, type Config, type OpenOptions } from '../node/options.ts';
import type { Token } from '../auth/token.ts';

const DEFAULT_NAME = 'hearsay';

/** What each would need that no page has. */
const IMPOSSIBLE = {
  dir: 'a page has no directories: its store is kept by the browser, under its name',
  listen: 'nobody can connect to a page: it joins nodes',
  key: 'the cluster key makes whoever has it a member: a page proves a token',
  discovery: 'a page cannot look around on the network: it joins nodes by their URLs',
  swarm: 'a page has WebSockets alone: it joins nodes by their URLs',
  addresses: 'nobody can connect to a page',
  rejoin: 'only a member can be removed from its cluster, and a page is none',
} as const satisfies { readonly [Name in keyof OpenOptions]?: string };

/** `token`: that of the options, read. Throws `InvalidOption`, `NotInBrowser`, `NotPermitted`. */
export function checkOptions(options: OpenOptions, token: Token | null): Config {
  checkOptionNames(options);
  for (const [option, why] of Object.entries(IMPOSSIBLE)) {
    if (options[option as keyof OpenOptions] !== undefined) throw notInBrowser(`the option ${option}`, why);
  }
  const { storage, durability = 'strict', name = DEFAULT_NAME, role = 'leaf' } = options;
  if (role === 'member') {
    throw notInBrowser("the role 'member'", 'others would wait for a member whose tab is closed: leave it out');
  }
  check('role', role, role === 'leaf', "'leaf'");
  const isStorage = storage === undefined || storage === 'memory' || hasMethods(storage, ['get', 'commit', 'close']);
  check('storage', storage, isStorage, "left out, 'memory', or an object that is a Storage");
  check('durability', durability, durability === 'strict' || durability === 'relaxed', "'strict' or 'relaxed'");
  const shared = checkShared(options, role);
  checkHeld(token?.claims, shared.interests ?? []);
  return {
    ...shared,
    dir: null,
    storage: storage ?? null,
    durability,
    name: checkName(name),
    role,
    listen: null,
    key: null,
    token,
    discovery: null,
    swarm: null,
    addresses: null,
  };
}

/** `what`: that was asked for. */
export function notInBrowser(what: string, why: string): HearsayError {
  return new HearsayError('NotInBrowser', `${what} is not to be had in a page: ${why}`, { what });
}
