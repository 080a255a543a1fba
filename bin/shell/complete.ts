/** Tab completion of commands, options, their choices, keys and spaces. The command tree says which of them fits. */
import type { Command, Option } from 'commander';
import type { Client, RemoteSpace } from '../../src/api/client/index.ts';
import { isSteering } from '../output/controls.ts';
import { escaped, parseLine } from './words.ts';

/** `space` is the one that the line names, if any. */
export type ListKeys = (prefix: string, space?: string) => Promise<readonly string[]>;
export type ListSpaces = (prefix: string) => Promise<readonly string[]>;

const KEYS_MAX = 100;
/** The prompt takes no input while it waits for keys. */
const KEYS_TIMEOUT_MS = 2_000;

/** Returns the replacements for the last word of `text`, and that word as typed: the result of a readline completer. */
export async function complete(
  text: string,
  program: Command,
  listKeys: ListKeys,
  listSpaces: ListSpaces = async () => [],
): Promise<[string[], string]> {
  const { words, lastStart, quote, isEscaping } = parseLine(text);
  const typed = text.slice(lastStart ?? text.length);
  const word = lastStart === undefined ? '' : (words.at(-1) ?? '');
  const before = lastStart === undefined ? words : words.slice(0, -1);
  const space = before.findLast((_, i) => before[i - 1] === '--space');
  const keysOfLine = (prefix: string) => listKeys(prefix, space).catch(() => []);
  const all = await candidates(
    before[0] === 'hearsay' ? before.slice(1) : before,
    word,
    program,
    keysOfLine,
    listSpaces,
  );
  const stem = isEscaping ? typed.slice(0, -1) : typed;
  const found = [...new Set(all)]
    // A key with control characters cannot be shown on the line.
    .filter((each) => each !== '' && each.startsWith(word) && !isSteering(each) && !/[\t\n\u2028\u2029]/.test(each))
    .map((each) => stem + escaped(each.slice(word.length), quote))
    .filter((each) => each.startsWith(typed));
  return [found.length === 1 ? [`${found[0]}${quote} `] : found, typed];
}

async function candidates(
  before: readonly string[],
  word: string,
  program: Command,
  listKeys: ListKeys,
  listSpaces: ListSpaces,
) {
  if (before[0] === 'use') return before.length === 1 ? listSpaces(word) : [];
  let command = program;
  let operandCount = 0;
  /** The option whose value comes next. */
  let option: Option | undefined;
  let hasOptions = true;
  for (const each of before[0] === 'help' ? before.slice(1) : before) {
    const sub = operandCount === 0 ? command.commands.find((child) => child.name() === each) : undefined;
    if (option !== undefined) option = undefined;
    else if (hasOptions && each === '--') hasOptions = false;
    else if (hasOptions && /^-\D/.test(each))
      option = command.options.find(({ short, long, required }) => required && (each === short || each === long));
    else if (sub !== undefined) command = sub;
    else operandCount++;
  }
  if (option?.long === '--space') return listSpaces(word);
  if (option !== undefined) return option.argChoices ?? (option.long === '--prefix' ? listKeys(word) : []);
  const help = command.createHelp();
  if (hasOptions && word.startsWith('-')) return help.visibleOptions(command).flatMap(({ long }) => long ?? []);
  if (command.commands.length > 0) {
    const names = help.visibleCommands(command).map((each) => each.name());
    return operandCount > 0 ? [] : [...names, ...(before.length === 0 ? ['use', 'exit'] : [])];
  }
  const last = command.registeredArguments.at(-1);
  const argument = command.registeredArguments[operandCount] ?? (last?.variadic === true ? last : undefined);
  if (argument?.name() === 'space') return listSpaces(word);
  return argument?.argChoices ?? (['key', 'keys', 'prefix'].includes(argument?.name() ?? '') ? listKeys(word) : []);
}

/**
 * Lists the first keys with the prefix, or none if the node does not answer. If there are more, it adds the last one.
 * The common start of the result is then that of all the keys, so the prompt does not insert too much.
 */
export async function someKeys(client: RemoteSpace, prefix: string): Promise<string[]> {
  type Page = { readonly items: readonly { readonly key: string }[]; readonly next: string | null };
  const signal = AbortSignal.timeout(KEYS_TIMEOUT_MS);
  const page = async (limit: number, reverse?: 'true'): Promise<Page> =>
    (await client.request<Page>('GET', '/v1/keys', { query: { prefix, limit, reverse }, signal })).json;
  try {
    const { items, next } = await page(KEYS_MAX);
    return [...items, ...(next === null ? [] : (await page(1, 'true')).items)].map(({ key }) => key);
  } catch {
    return [];
  }
}

/** Lists the first spaces with the prefix. If there are more, it adds the prefix itself, so that nothing is inserted. */
export async function someSpaces(client: Client, prefix: string): Promise<readonly string[]> {
  try {
    const signal = AbortSignal.timeout(KEYS_TIMEOUT_MS);
    const { names, next } = await client.spaces.list({ prefix, limit: KEYS_MAX, signal });
    return next === null ? names : [...names, prefix];
  } catch {
    return [];
  }
}
