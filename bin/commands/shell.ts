/**
 * `hearsay shell`: runs the other commands in one process, over one connection or one open directory. On a terminal it
 * prompts for them, and an error ends only the command. Otherwise standard input is a script, which stops at its first
 * failure.
 */
import { parseNodeUrl } from '../access/client.ts';
import { EXIT, usageFailure } from '../output/failure.ts';
import { note, oneLine } from '../output/output.ts';
import { report } from '../output/report.ts';
import { complete, someKeys, someSpaces } from '../shell/complete.ts';
import { History } from '../shell/history.ts';
import { type CreateProgram, type Outcome, Runner } from '../shell/runner.ts';
import { CANCELLED, Terminal } from '../shell/terminal.ts';
import { isUnfinished, type Line, parseLine } from '../shell/words.ts';
import { dataOf, type Source, sourceOf, type SourceOptions } from '../access/source.ts';
import { textLines } from '../input/text.ts';

export interface ShellOptions extends SourceOptions {
  readonly keepGoing?: boolean;
  readonly encoding?: string;
}

/** A command may be as long as the largest request. An unclosed quote cannot take more memory than that. */
const COMMAND_CHARS_MAX = 8 * 2 ** 20;

export async function shell(
  { keepGoing = false, encoding, ...target }: ShellOptions,
  create: CreateProgram,
): Promise<void> {
  await using source = await sourceOf(target);
  const { dir } = target;
  const runner = new Runner(create, target, dir === undefined ? undefined : { dir, client: source.client });
  try {
    process.exitCode = await (process.stdin.isTTY
      ? runInteractive(runner, source, target)
      : runScript(runner, keepGoing, encoding));
  } finally {
    runner.close();
  }
}

async function runInteractive(runner: Runner, { client }: Source, { url, dir }: SourceOptions): Promise<number> {
  const history = new History();
  const program = runner.program();
  const terminal = new Terminal(history, (text) =>
    complete(
      text,
      program,
      async (prefix, space = runner.space) => someKeys(dataOf(client, space), prefix),
      (prefix) => someSpaces(client, prefix),
    ),
  );
  const place = oneLine(dir ?? parseNodeUrl(url).host);
  if (dir !== undefined) note('This is a read-only snapshot of the directory. It does not show later writes.');
  note('Type "help" for the commands, Tab to complete, and "exit" or Ctrl-D to leave.');
  for (let begun = ''; ; ) {
    const prompt = runner.space === '' ? `${place}> ` : `${place} [${oneLine(runner.space)}]> `;
    const typed = await terminal.read(begun === '' ? prompt : '> ');
    if (typed === undefined) return EXIT.ok;
    const text = typed === CANCELLED ? '' : begun + typed;
    const line = parseLine(text);
    begun = isUnfinished(line) ? `${text}\n` : '';
    if (begun !== '') continue;
    history.add(text);
    const { exitCode, signal, isExit } = await runLine(runner, line, EXIT.ok);
    if (isExit || (signal !== undefined && signal !== 'SIGINT')) return exitCode;
    if (signal === undefined) continue;
    terminal.discard();
    // The terminal has echoed ^C.
    process.stderr.write('\n');
  }
}

/** Returns the exit code of the first command that failed. */
async function runScript(runner: Runner, keepGoing: boolean, encoding: string | undefined): Promise<number> {
  let firstCode: number = EXIT.ok;
  for await (const { line, number } of commandsOfScript(encoding)) {
    const { exitCode, signal, isExit } = await runLine(runner, line, firstCode);
    if (isExit || signal !== undefined) return exitCode;
    if (exitCode === EXIT.ok) continue;
    // With --json, standard error has only JSON.
    if (!line.words.includes('--json')) note(`Line ${number} failed${keepGoing ? '' : ', so the script stops'}.`);
    if (!keepGoing) return exitCode;
    firstCode ||= exitCode;
  }
  return firstCode;
}

/** Yields each command with the number of its first line. */
async function* commandsOfScript(encoding: string | undefined): AsyncGenerator<{ line: Line; number: number }> {
  let [begun, count, number] = ['', 0, 0];
  let quote = '';
  const unfinished = (): Error => usageFailure(`Line ${number} has an unclosed quote, or ends with a backslash.`);
  for await (const texts of textLines(process.stdin as AsyncIterable<Buffer>, false, encoding)) {
    for (const text of texts) {
      count++;
      if (begun === '') number = count;
      if (begun.length > COMMAND_CHARS_MAX) throw unfinished();
      // A line without the open quote cannot close it. Parsing again would make a long value take quadratic time.
      const line = quote === '' || text.includes(quote) ? parseLine(begun + text) : undefined;
      quote = line?.quote ?? quote;
      begun = line === undefined || isUnfinished(line) ? `${begun}${text}\n` : '';
      if (line !== undefined && begun === '') yield { line, number };
    }
  }
  if (begun !== '') throw unfinished();
}

/** `exitDefault` is the exit code of `exit` without an argument. */
async function runLine(runner: Runner, line: Line, exitDefault: number): Promise<Outcome & { isExit?: true }> {
  const refuse = (text: string, hint?: string): Outcome => ({
    exitCode: report(usageFailure(text, hint), line.words.includes('--json')),
  });
  if (line.operator !== undefined) {
    const hint = `To use ${line.operator} in a key or value, put it in quotes.`;
    return refuse('The shell has no pipes or redirection, and runs one command per line.', hint);
  }
  // Hints and examples begin with the name of the program, and may be pasted as they are.
  const words = line.words[0] === 'hearsay' ? line.words.slice(1) : line.words;
  const [name, code = String(exitDefault)] = words;
  if (name === undefined) return { exitCode: EXIT.ok };
  if (name === 'use') {
    const [, space] = words;
    // A mistyped line must not send the next commands to the default space.
    if (words.length > 2 || space === '')
      return refuse('"use" takes the name of one space, or nothing for the default space.');
    runner.space = space ?? '';
    return { exitCode: EXIT.ok };
  }
  if (name !== 'exit' && name !== 'quit') return runner.run(words);
  const isValid = words.length <= 2 && /^\d+$/.test(code) && Number(code) <= 255;
  return isValid ? { exitCode: Number(code), isExit: true } : refuse('The exit code must be a number from 0 to 255.');
}
