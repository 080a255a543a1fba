/** Turns "this request needs a token" into the one command line that succeeds, for commands that ask another machine's node. */
import { shellQuote } from '../formats/format.ts';
import { commandFor } from '../formats/suggested.ts';
import { Failure, failureOf } from '../output/failure.ts';
import { shellSession } from '../shell/session.ts';
import { isLoopbackHost, ownCommand } from '../system/platform.ts';
import { type NodeAddress, parseNodeUrl } from './client.ts';

/** Returns any other error as it is. The command line creates a short-lived admin token at `node`, and repeats this command with it. */
export function withTokenAdvice(error: unknown, { url, tokenFile }: NodeAddress): unknown {
  const { code, exitCode, cause } = failureOf(error);
  const lacksMode = code === 'NotPermitted' && (error as { facts?: { needs?: unknown } }).facts?.needs === 'admin';
  // Only the owner of a node, on its machine, may create a token without having one.
  const canCreate =
    isLoopbackHost(parseNodeUrl(url).hostname) && tokenFile === undefined && shellSession() === undefined;
  if ((code !== 'TokenRequired' && !lacksMode) || !canCreate) return error;
  const create = commandFor('token create inspect --mode admin --ttl 10m', { url });
  const again = [ownCommand().client, ...process.argv.slice(2).map(shellQuote)].join(' ');
  // The variable may hold a token that must not create others.
  const line =
    process.platform === 'win32'
      ? `$env:HEARSAY_TOKEN=''; $env:HEARSAY_TOKEN=(${create}); ${again}`
      : `HEARSAY_TOKEN=$(${lacksMode ? 'HEARSAY_TOKEN= ' : ''}${create}) ${again}`;
  const text = 'This command needs an admin token, unless it runs as the owner of each node that it asks.';
  return new Failure(exitCode, code, text, { hint: `On the machine of a member, run: ${line}`, cause: cause ?? error });
}
