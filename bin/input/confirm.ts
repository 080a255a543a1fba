/** Asks the user to confirm a destructive command by typing a word. */
import { createInterface } from 'node:readline';
import { EXIT, Failure, usageFailure } from '../output/failure.ts';
import { shellSession } from '../shell/session.ts';

/** `what` names the action, such as "Recovery". Throws unless the user types `word` on a terminal. */
export async function confirm(what: string, word: string): Promise<void> {
  // In the shell, standard input holds the next commands.
  if (process.stdin.isTTY !== true || shellSession() !== undefined)
    throw usageFailure(`${what} needs confirmation. Nothing was changed.`, 'To confirm, add --yes.');
  const lines = createInterface({ input: process.stdin, output: process.stderr });
  const typed = await new Promise<string>((resolve) => {
    lines.once('close', () => resolve(''));
    lines.question(`Type "${word}" to continue: `, resolve);
  });
  lines.close();
  if (typed.trim() !== word) throw new Failure(EXIT.failed, 'Cancelled', 'Cancelled. Nothing was changed.');
}
