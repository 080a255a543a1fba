/** Makes the commands in a piece of advice work as printed: they are called as this one was, and go to the same node. */
import type { NodeAddress } from '../access/client.ts';
import { URL_DEFAULT } from '../input/arguments.ts';
import { shellSession } from '../shell/session.ts';
import { ownCommand } from '../system/platform.ts';
import { shellQuote } from './format.ts';

/** A command stands in quotes, or after a colon up to the next comma or full stop. */
const COMMAND = /(?<="|: )hearsay ([a-z]+)([^".,]*)/g;

/** Advice names these for another machine, or for a directory. */
const ELSEWHERE: ReadonlySet<string> = new Set(['compact', 'doctor', 'invite', 'restore', 'start']);

export function withOwnCommands(advice: string, node: NodeAddress): string {
  if (shellSession() !== undefined) return advice;
  return advice.replace(COMMAND, (whole, name: string, rest: string) =>
    ELSEWHERE.has(name) ? whole : commandFor(name + rest, node),
  );
}

/** Returns the command line that runs `words` against the node. */
export function commandFor(words: string, { url, tokenFile }: NodeAddress): string {
  const flags = [...(url === URL_DEFAULT ? [] : ['--url', url]), ...(tokenFile ? ['--token-file', tokenFile] : [])];
  return [ownCommand().client, words, ...flags.map(shellQuote)].join(' ');
}
