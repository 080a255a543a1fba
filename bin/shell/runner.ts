/**
 * Runs one command of the shell in this process, with the parser, output and errors of the command line. Each command
 * gets a new command tree, because commander keeps option values in it.
 */
import { Agent as HttpAgent } from 'node:http';
import { Agent as HttpsAgent } from 'node:https';
import { constants } from 'node:os';
import type { Command } from 'commander';
import { EXIT, usageFailure } from '../output/failure.ts';
import { stopSignals } from '../system/platform.ts';
import { onStopSignal } from '../system/stop-signal.ts';
import { report } from '../output/report.ts';
import type { SourceOptions } from '../access/source.ts';
import { refuseInputInShell, type Session, setShellSession } from './session.ts';

export type CreateProgram = (isJson: boolean) => Command;

export interface Outcome {
  readonly exitCode: number;
  /** The signal that interrupted the command. */
  readonly signal?: NodeJS.Signals;
}

/** Commands that run a node or another program, or that have nothing to do with the shell's node. */
const OUTSIDE = new Set([
  'start',
  'service',
  'demo',
  'simulate',
  'shell',
  'completion',
  'new',
  'restore',
  'compact',
  'lock',
  'mirror',
]);

const HELP = `
In the shell, leave out "hearsay". Quotes and backslashes work as in a POSIX
shell, but nothing is expanded. Tab completes commands, options and keys.
"use NAME" switches to a named space, and "use" back to the default space.
Ctrl-C stops a command. "exit" or Ctrl-D ends the shell.`;

/** With a timeout, the agent closes an idle connection just before the node would. The next request opens another. */
const ONE_CONNECTION = { keepAlive: true, maxSockets: 1, timeout: 600_000 };

export class Runner {
  /** The space of commands without `--space`. Empty for the default space. */
  space: string;
  readonly #create: CreateProgram;
  readonly #target: SourceOptions;
  readonly #shared: Pick<Session, 'agents' | 'opened'>;

  constructor(create: CreateProgram, target: SourceOptions, opened: Session['opened']) {
    this.space = target.space ?? '';
    this.#create = create;
    this.#target = target;
    this.#shared = { opened, agents: { http: new HttpAgent(ONE_CONNECTION), https: new HttpsAgent(ONE_CONNECTION) } };
    this.#idle();
  }

  /** Returns the command tree. Its help lists only the commands that work in the shell. */
  program(isJson = false): Command {
    const program = this.#create(isJson).addHelpText('after', HELP);
    const all = program.createHelp().visibleCommands(program);
    return program.configureHelp({ visibleCommands: () => all.filter((each) => !OUTSIDE.has(each.name())) });
  }

  /** Reports any error itself. */
  async run(words: readonly string[]): Promise<Outcome> {
    const isJson = words.includes('--json');
    const stopping = new AbortController();
    const restoreSignals = catchSignals((signal) => stopping.abort(signal));
    setShellSession({ ...this.#shared, words, signal: stopping.signal });
    let exitCode: number;
    try {
      const [name = ''] = words;
      if (OUTSIDE.has(name)) throw outside(name);
      const program = this.program(isJson).hook('preAction', (_, command) => this.#applyTarget(command));
      await program.parseAsync(words, { from: 'user' });
      exitCode = Number(process.exitCode ?? EXIT.ok);
    } catch (error) {
      // An interrupted request fails as if the node were unreachable.
      exitCode = stopping.signal.aborted ? EXIT.failed : report(error, isJson);
    } finally {
      process.exitCode = undefined;
      restoreSignals();
      this.#idle();
    }
    const signal = stopping.signal.reason as NodeJS.Signals | undefined;
    // Cancel the requests that a failed command has left behind.
    stopping.abort();
    return signal === undefined ? { exitCode } : { exitCode: 128 + constants.signals[signal], signal };
  }

  /** Completion uses the connection between commands. */
  #idle(): void {
    setShellSession({ ...this.#shared, words: [], signal: new AbortController().signal });
  }

  /** Points a command at the shell's space, and its node or directory, unless the line names its own. */
  #applyTarget(command: Command): void {
    const chain = command.parent === null ? [command] : [command, command.parent];
    if (OUTSIDE.has(command.name())) throw outside(command.name());
    if (command.name() === 'import' && command.args.includes('-')) refuseInputInShell();
    const isTyped = (name: string): boolean => chain.some((each) => each.getOptionValueSource(name) === 'cli');
    if (has(command, 'space') && !isTyped('space')) command.setOptionValueWithSource('space', this.space, 'implied');
    // The shell's token file is not sent to another node.
    if (isTyped('url') || isTyped('dir') || !has(command, 'url')) return;
    const { url, tokenFile, dir } = this.#target;
    if (dir !== undefined && !has(command, 'dir')) {
      const text = `"${command.name()}" needs a running node, but this shell reads the directory ${dir}.`;
      throw usageFailure(text, 'Add --url, or start the shell without --dir.');
    }
    for (const [name, value] of Object.entries(dir === undefined ? { url, tokenFile } : { dir })) {
      if (value === undefined || isTyped(name)) continue;
      for (const each of chain) if (has(each, name)) each.setOptionValueWithSource(name, value, 'implied');
    }
  }

  close(): void {
    setShellSession(undefined);
    for (const agent of Object.values(this.#shared.agents)) agent.destroy();
  }
}

const has = ({ options }: Command, name: string): boolean => options.some((each) => each.attributeName() === name);

const outside = (name: string): Error =>
  usageFailure(`"${name}" cannot run inside the shell.`, `Type "exit", then run: hearsay ${name}`);

/** Returns a function that removes the handler, and the handlers that the command has added meanwhile. */
function catchSignals(handle: (signal: NodeJS.Signals) => void): () => void {
  const listening = onStopSignal(handle, handle);
  const earlier = stopSignals().map((signal) => [signal, process.listeners(signal)] as const);
  return () => {
    listening[Symbol.dispose]();
    for (const [signal, kept] of earlier)
      for (const listener of process.listeners(signal)) if (!kept.includes(listener)) process.off(signal, listener);
  };
}
