/**
 * The tree of commands: what there is to type, and its help. What a command does is in commands/, loaded when it runs, so
 * that `hearsay get` does not wait for a database and a logger to load.
 */
import { Command } from 'commander';
import { harmless } from './controls.ts';
import { defineCare } from './definitions/maintenance.ts';
import { defineCluster } from './definitions/cluster.ts';
import { examples } from './definitions/common.ts';
import { defineData } from './definitions/data.ts';
import { defineLook } from './definitions/monitor.ts';
import { defineNode } from './definitions/node.ts';
import { defineWhy } from './definitions/inspect.ts';
import { jsonError } from './failure.ts';

const EXIT_CODES = `
Exit codes:
  0  done
  1  not found, refused by the node, or failed
  2  the command line makes no sense
  3  no node answers at the URL
  4  diff could not compare`;

/** `isJson`: errors are told as JSON. */
export function createProgram(version: string, isJson = false): Command {
  const program = new Command('hearsay')
    .description('A replicated key-value store: every node takes reads and writes, and all copies become equal.')
    .version(version)
    // Inherited by the commands: errors are thrown, and the exit code is decided in one place, in hearsay.ts.
    .exitOverride()
    // Options belong to the command that they follow, also where that is one within another.
    .enablePositionalOptions()
    .showHelpAfterError(isJson ? false : '(add --help for how it is used)')
    .configureOutput({
      outputError: (text, write) =>
        write(isJson ? jsonError('Usage', text.replace(/^error: /, '').trim()) : harmless(text)),
    })
    .addHelpText(
      'after',
      `${examples('hearsay start', 'hearsay set greeting hello', 'hearsay get greeting', 'hearsay start --help')}\n${EXIT_CODES}`,
    );
  program.commandsGroup('Running a node:');
  defineNode(program);
  program.commandsGroup('Reading and writing:');
  defineData(program);
  program.commandsGroup('Looking:');
  defineLook(program);
  program.commandsGroup('Asking why:');
  defineWhy(program);
  program.commandsGroup('The cluster:');
  defineCluster(program);
  program.commandsGroup('Taking care:');
  defineCare(program);
  return program;
}
