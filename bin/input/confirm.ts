/** Asks the user to confirm a command. */
import { createInterface } from 'node:readline';
import { EXIT, Failure, usageFailure } from '../output/failure.ts';
import { shellSession } from '../shell/session.ts';

/** Whether the user can be asked. In `hearsay shell`, standard input holds the next commands, so it cannot be read. */
export const canAsk = (): boolean => process.stdin.isTTY === true && shellSession() === undefined;

/**
 * Guards a destructive command. `what` names the action, such as "Recovery". Throws unless the user types `word` on a
 * terminal. The errors say that nothing was changed and suggest `--yes`, so call it before any change, and only if that
 * flag is absent.
 */
export async function confirm(what: string, word: string): Promise<void> {
  if (!canAsk()) throw usageFailure(`${what} needs confirmation. Nothing was changed.`, 'To confirm, add --yes.');
  if ((await answerTo(`Type "${word}" to continue: `)) !== word) throw cancelled();
}

/** Asks until the answer is yes or no. Call it only if `canAsk`. */
export async function agrees(question: string): Promise<boolean> {
  for (;;) {
    const answer = await answerTo(`${question} (yes/no) `);
    if (answer === undefined) throw cancelled();
    if (/^(y|yes|n|no)$/i.test(answer)) return /^y/i.test(answer);
  }
}

const cancelled = (): Failure => new Failure(EXIT.failed, 'Cancelled', 'Cancelled. Nothing was changed.');

/** Resolves to undefined at Ctrl-C and Ctrl-D. */
async function answerTo(question: string): Promise<string | undefined> {
  const lines = createInterface({ input: process.stdin, output: process.stderr });
  const typed = await new Promise<string | undefined>((resolve) => {
    lines.once('close', () => resolve(undefined));
    lines.question(question, resolve);
  });
  lines.close();
  return typed?.trim();
}
