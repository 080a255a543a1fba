/** Validates the options of `open` in a browser. An option that a browser cannot support is rejected by name. */
import { HearsayError } from '../../crdts/errors/error.ts';
import { checkHeld } from '../core/cluster/grants.ts';
import { check, hasMethods } from '../platform/system/checks.ts';
import { checkName, checkOptionNames, checkShared, type Config, type OpenOptions } from '../runtime/options/options.ts';
import type { Token } from '../platform/auth/token.ts';

const DEFAULT_NAME = 'hearsay';

/** The unsupported options, each with its reason. */
const IMPOSSIBLE = {
  dir: 'The browser keeps the store under its name.',
  listen: 'Pages cannot accept connections. Use join.',
  key: 'The cluster key is for members. Use a token.',
  discovery: 'Use join with node URLs.',
  swarm: 'Pages have only WebSockets. Use join with node URLs.',
  addresses: 'Pages cannot accept connections.',
  rejoin: 'It applies only to members.',
} as const satisfies { readonly [Name in keyof OpenOptions]?: string };

/** `token` is the parsed `options.token`. Throws `InvalidOption`, `NotInBrowser` or `NotPermitted`. */
export function checkOptions(options: OpenOptions, token: Token | null): Config {
  checkOptionNames(options);
  for (const [option, why] of Object.entries(IMPOSSIBLE)) {
    if (options[option as keyof OpenOptions] !== undefined) throw notInBrowser(`the option ${option}`, why);
  }
  const { storage, durability = 'strict', name = DEFAULT_NAME, role = 'leaf' } = options;
  if (role === 'member') {
    throw notInBrowser("the role 'member'", 'Other nodes would wait for a closed tab. Omit the option.');
  }
  check('role', role, role === 'leaf', "'leaf'");
  const isStorage = storage === undefined || storage === 'memory' || hasMethods(storage, ['get', 'commit', 'close']);
  check('storage', storage, isStorage, "omitted, 'memory' or a Storage object");
  check('durability', durability, durability === 'strict' || durability === 'relaxed', "'strict' or 'relaxed'");
  const shared = checkShared(options, role);
  if (shared.space === undefined) checkHeld(token?.claims, shared.interests ?? []);
  return {
    ...shared,
    dir: null,
    storage: storage ?? null,
    durability,
    name: checkName(name),
    role,
    listen: null,
    keyring: null,
    token,
    discovery: null,
    swarm: null,
    addresses: null,
  };
}

/** `what` names the requested feature. `why` is one or more complete sentences. */
export function notInBrowser(what: string, why: string): HearsayError {
  return new HearsayError('NotInBrowser', `Not available in a browser: ${what}. ${why}`, { what });
}
