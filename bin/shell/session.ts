/**
 * What `hearsay shell` shares with the commands that it runs in its process. Most commands do not know about the shell.
 * Code that connects to a node, opens a directory, reads standard input or must stop on Ctrl-C looks here. This
 * *session* is unrelated to the session tokens of `--session`.
 */
import type { Agent } from 'node:http';
import type { Client } from '../../src/api/client/index.ts';
import { usageFailure } from '../output/failure.ts';

export interface Session {
  /** The arguments of the running command. */
  readonly words: readonly string[];
  /** Aborted on Ctrl-C. It cancels the command's requests. */
  readonly signal: AbortSignal;
  /** Hold the shell's connection, by URL scheme. */
  readonly agents: { readonly http: Agent; readonly https: Agent };
  /** The directory that the shell has open, if any. */
  readonly opened: { readonly dir: string; readonly client: Client } | undefined;
}

let session: Session | undefined;

/** Returns undefined outside the shell. */
export const shellSession = (): Session | undefined => session;

export function setShellSession(next: Session | undefined): void {
  session = next;
}

/** Call it before reading standard input. Throws inside the shell, where that input holds the next commands. */
export function refuseInputInShell(): void {
  if (session === undefined) return;
  throw usageFailure('Inside the shell, - cannot read standard input.', 'Run this command outside the shell.');
}
