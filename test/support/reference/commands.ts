/** Writes docs/reference/CLI.md from the command tree and from the examples in command-examples.md. */
import { posix } from 'node:path';
import type { Argument, Command, Option } from 'commander';
import { VALUES } from '../../../bin/definitions/common.ts';
import { createProgram } from '../../../bin/program.ts';
import { commandsOf } from '../processes/command-tree.ts';
import { type Block, code, codes, fenced, pageOf, prose, sourceOf, tableOf, withLinks } from './page.ts';

const EXAMPLES = 'test/support/reference/command-examples.md';

const INTRODUCTION = `This page lists every command with its options and its \`--json\` output, which scripts can rely on.
[Using the command line](docs/inspect/COMMANDS.md) explains what they share: choosing the node, values, output and exit codes.

The tests run each example under "Output" and compare its JSON fields. \`…\` stands for omitted text or fields.`;

/** An option that at least this many commands share is described once. */
const SHARED_MIN = 8;

/** The Markdown of each command's examples, by the command's name, in the order in which they can run. */
export function examplesByCommand(): Map<string, string> {
  const text = withLinks(sourceOf(EXAMPLES), (path) => posix.join(posix.dirname(EXAMPLES), path));
  const sections = text.split(/^## hearsay /m).slice(1);
  return new Map(sections.map((section) => [section.split('\n', 1)[0]!, section.replace(/.*/, '').trim()]));
}

function rowOf(name: string, input: Argument | Option): string[] {
  const { description, argChoices, defaultValue, defaultValueDescription } = input;
  const hasDefault = defaultValue !== undefined && String(defaultValue) !== '';
  const parts = [
    prose(description),
    'mandatory' in input && input.mandatory && 'required',
    argChoices && `one of ${codes(argChoices)}`,
    hasDefault && `default: ${code(defaultValueDescription ?? String(defaultValue))}`,
    'envVar' in input && input.envVar && `or set ${code(input.envVar)}`,
  ];
  return [code(name), parts.filter(Boolean).join('; ')];
}

const optionsOf = (command: Command): string[][] =>
  command.options.filter(({ hidden }) => !hidden).map((option) => rowOf(option.flags, option));

/** What `--help` prints after the options. */
function epilogueOf(command: Command): string[] {
  let text = '';
  command.configureHelp({ formatHelp: () => '' });
  command.configureOutput({ writeOut: (part) => void (text += part) }).outputHelp();
  return text
    .replace(VALUES, '\nA value is [JSON or a string](docs/inspect/COMMANDS.md#values).')
    .split(/\n\n+|\n(?=Examples:)/)
    .map((paragraph) => paragraph.trim())
    .filter((paragraph) => paragraph !== '')
    .map((paragraph) => {
      if (paragraph.startsWith('Examples:')) return fenced(paragraph.replace(/.*\n/, '').replace(/^ {2}/gm, ''));
      return paragraph.includes('](') ? paragraph : prose(paragraph);
    });
}

function sectionOf(name: string, command: Command, shared: ReadonlySet<string>, examples: string | undefined): Block[] {
  const options = optionsOf(command);
  const common = options.filter((row) => shared.has(row.join())).map(([flags]) => /--[\w-]+/.exec(flags!)![0]);
  const described = command.registeredArguments
    .map((argument) => rowOf(argument.name(), argument))
    .filter(([, text]) => text !== '');
  return [
    `### hearsay ${name}`,
    prose(command.description()),
    code(`hearsay ${name} ${command.usage()}`),
    command.aliases().length > 0 && `Alias: ${codes(command.aliases())}.`,
    tableOf(['Argument or option', 'Meaning'], [...described, ...options.filter((row) => !shared.has(row.join()))]),
    common.length > 0 && `[Shared options](#shared-options): ${codes(common)}.`,
    ...epilogueOf(command),
    examples && `**Output**\n\n${examples}`,
  ];
}

export function commandsPage(): string {
  const program = createProgram('0.0.0');
  const examples = examplesByCommand();
  const all = [...commandsOf(program)].flatMap(([, command]) => optionsOf(command));
  const frequent = all.filter((row) => all.filter((other) => other.join() === row.join()).length >= SHARED_MIN);
  // If a flag has two frequent meanings, only the first is shared.
  const shared = new Map(
    frequent.filter((row) => row === frequent.find(([flags]) => flags === row[0])).map((row) => [row.join(), row]),
  );
  const groups = [...new Set(program.commands.map((command) => command.helpGroup()))].map((group) => ({
    title: group.replace(/:$/, ''),
    commands: program.commands.filter((command) => command.helpGroup() === group),
  }));
  const linkOf = (command: Command): string => `[${command.name()}](#hearsay-${command.name()})`;
  return pageOf('Command-line reference', `\`bin/definitions\` and \`${EXAMPLES}\``, [
    INTRODUCTION,
    groups.map(({ title, commands }) => `- **${title}:** ${commands.map(linkOf).join(', ')}`).join('\n'),
    '## Shared options',
    'Each command names those that it takes.',
    tableOf(['Option', 'Meaning'], [...shared.values()]),
    ...groups.flatMap(({ title, commands }) => [
      `## ${title}`,
      ...commands
        .flatMap((command) => [...commandsOf(command, [command.name()])])
        .flatMap(([names, command]) =>
          sectionOf(names.join(' '), command, new Set(shared.keys()), examples.get(names.join(' '))),
        ),
    ]),
  ]);
}
