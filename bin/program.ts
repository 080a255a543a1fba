/**
 * The command tree: names, options and help. The implementations are in commands/ and are loaded on demand, so that
 * `hearsay get` does not wait for a database and a logger to load.
 */
import type { Command } from 'commander';
import { harmless } from './output/controls.ts';
import { defineAgreement } from './definitions/agreement.ts';
import { defineApp } from './definitions/app.ts';
import { defineMaintenance } from './definitions/maintenance.ts';
import { defineCluster } from './definitions/cluster.ts';
import { examples } from './definitions/common.ts';
import { defineData } from './definitions/data.ts';
import { defineRecovery } from './definitions/recovery.ts';
import { defineFeed } from './definitions/feed.ts';
import { defineFiles } from './definitions/files.ts';
import { defineMirror } from './definitions/mirror.ts';
import { defineMonitor } from './definitions/monitor.ts';
import { defineNode } from './definitions/node.ts';
import { defineSchemaCommands } from './definitions/schema.ts';
import { defineService } from './definitions/service.ts';
import { defineShell } from './definitions/shell.ts';
import { defineSpaces } from './definitions/spaces.ts';
import { defineStock } from './definitions/stock.ts';
import { defineTrash } from './definitions/trash.ts';
import { defineWhy } from './definitions/inspect.ts';
import { jsonError } from './output/failure.ts';
import { StrictCommand } from './input/strict-command.ts';
import { loadAllEncodings } from './input/text.ts';

/** The help text for `EXIT` in bin/output/failure.ts. Change the two together. */
const EXIT_CODES = `
Exit codes:
  0  success
  1  not found, rejected by the node, or failed
  2  invalid command line
  3  no node responds at the URL
  4  diff could not compare the nodes
  5  a comparison was lost, or a lock or a feed is held
  6  no majority of the voters; the request was not executed
  7  the request may or may not have been executed
  8  a lock or a claim was lost`;

const NO_SPACE = 'this command does not apply to one space, so it takes no --space\n';

/** With `isJson`, errors are printed as JSON. */
export function createProgram(version: string, isJson = false): Command {
  const program = new StrictCommand('hearsay')
    .description('A replicated key-value store. Every node accepts reads and writes, and all replicas converge.')
    .version(version)
    // Subcommands inherit this: they throw errors, and only hearsay.ts sets the exit code for them.
    .exitOverride()
    // An option belongs to the command or subcommand that it follows.
    .enablePositionalOptions()
    .hook('preAction', (_, command) => (command.opts()['encoding'] === undefined ? undefined : loadAllEncodings()))
    .showHelpAfterError(isJson ? false : '(add --help for usage)')
    .configureOutput({
      outputError: (message, write) => {
        const text = message.replace(/unknown option '--space(=.*)?'\n.*/s, NO_SPACE);
        write(isJson ? jsonError('Usage', text.replace(/^error: /, '').trim()) : harmless(text));
      },
    })
    .addHelpText(
      'after',
      `${examples('hearsay start', 'hearsay set greeting hello', 'hearsay get greeting', 'hearsay start --help')}\n${EXIT_CODES}`,
    );
  program.commandsGroup('Running a node:');
  defineNode(program);
  defineService(program);
  program.commandsGroup('Building an app:');
  defineApp(program);
  defineSchemaCommands(program);
  defineMirror(program);
  program.commandsGroup('Reading and writing:');
  defineData(program);
  defineStock(program);
  defineTrash(program);
  defineFiles(program);
  defineShell(program, (isLineJson) => createProgram(version, isLineJson));
  program.commandsGroup('Compare-and-set, locks and queues:');
  defineAgreement(program);
  program.commandsGroup('Monitoring:');
  defineMonitor(program);
  defineFeed(program);
  program.commandsGroup('Debugging:');
  defineWhy(program);
  program.commandsGroup('Managing the cluster:');
  defineCluster(program);
  defineSpaces(program);
  program.commandsGroup('Maintenance:');
  defineMaintenance(program);
  defineRecovery(program);
  return program;
}
