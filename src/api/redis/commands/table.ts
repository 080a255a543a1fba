/** All commands by name, and `COMMAND`, which describes them. */
import { type Bytes, OK, quoted, RedisError, type Reply, status } from '../replies.ts';
import { arityError, type Command, KEYS, numberOf, reading, type Signature } from './command.ts';
import { EXPIRY_COMMANDS } from './expiry.ts';
import { FLUSH_COMMANDS } from './flush.ts';
import { HASH_COMMANDS } from './hashes.ts';
import { KEY_COMMANDS } from './keys.ts';
import { LIST_COMMANDS } from './lists.ts';
import { SET_COMMANDS } from './sets.ts';
import { STRING_COMMANDS } from './strings.ts';
import { unsupported } from './unsupported.ts';

/** The arities of the commands that concern the connection. session.ts runs them. */
const SESSION_ARITIES = { auth: -2, hello: -1, client: -2, info: -1, multi: 1, exec: 1, discard: 1, wait: 3, quit: -1 };

export type SessionCommand = keyof typeof SESSION_ARITIES;

const COMMANDS = new Map<string, Command | Signature>([
  ...Object.entries({
    ...STRING_COMMANDS,
    ...HASH_COMMANDS,
    ...SET_COMMANDS,
    ...LIST_COMMANDS,
    ...KEY_COMMANDS,
    ...FLUSH_COMMANDS,
    ...EXPIRY_COMMANDS,
    ping: reading(-1, (_, args) => ping(args), KEYS.none),
    echo: reading(2, (_, [text]) => text, KEYS.none),
    select: reading(2, (_, [index]) => select(index), KEYS.none),
    time: reading(1, ({ transaction }) => timeOf(transaction.nowMs()), KEYS.none),
    command: reading(
      -1,
      ({ transaction }, args) => {
        transaction.spend(COMMANDS.size + 10 * args.length);
        return describe(args);
      },
      KEYS.none,
    ),
    // Nothing is ever watched, and pools send it when they take a connection back.
    unwatch: reading(1, () => OK, KEYS.none),
  }),
  ...Object.entries(SESSION_ARITIES).map(
    ([name, arity]) => [name, { arity, isWrite: false, keys: KEYS.none }] as const,
  ),
]);

/** `name` is the first word in lower case. Throws if it is unknown, or the number of words is wrong. */
export function commandOf(name: string, words: readonly Bytes[]): Command | Signature {
  const command = COMMANDS.get(name);
  if (command === undefined) throw unsupported(words[0]!);
  if (command.arity < 0 ? words.length < -command.arity : words.length !== command.arity) throw arityError(name);
  return command;
}

export const unknownSubcommand = (word: Bytes, known: string): RedisError =>
  new RedisError(`ERR unknown subcommand ${quoted(word)} or wrong arguments. hearsay has ${known}`);

function ping(args: readonly Bytes[]): Reply {
  if (args.length > 1) throw arityError('ping');
  return args[0] ?? status('PONG');
}

function select(index: Bytes): Reply {
  if (numberOf(index) === 0) return OK;
  throw noSuchDatabase();
}

export const noSuchDatabase = (): RedisError =>
  new RedisError(
    'UNSUPPORTED DB index is out of range. hearsay has only 0. Use a key prefix, or a space as the user name. This connection reaches no data until SELECT 0',
  );

const timeOf = (nowMs: number): Reply => [String(Math.floor(nowMs / 1_000)), String((nowMs % 1_000) * 1_000)];

/** Without `COMMAND DOCS`, redis-cli uses its own help. */
function describe([subcommand = 'info', ...names]: readonly Bytes[]): Reply {
  const all = [...COMMANDS.keys()];
  const wanted = subcommand.toLowerCase();
  if (wanted === 'info') return (names.length > 0 ? names : all).map((name) => infoOf(name.toLowerCase()));
  if (wanted === 'count' && names.length === 0) return all.length;
  if (wanted === 'list' && names.length === 0) return all;
  throw unknownSubcommand(subcommand, 'COMMAND COUNT, INFO and LIST');
}

function infoOf(name: string): Reply {
  const command = COMMANDS.get(name);
  if (command === undefined) return null;
  const flags: Reply = { type: 'set', items: [status(command.isWrite ? 'write' : 'readonly')] };
  const none: Reply = { type: 'set', items: [] };
  // The last four are the categories, tips, key specifications and subcommands.
  return [name, command.arity, flags, ...command.keys, none, none, none, none];
}
