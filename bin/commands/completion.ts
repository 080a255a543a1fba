/**
 * `hearsay completion`: prints a shell completion script. It is generated from the command tree, so it always matches
 * the real options. The script never runs hearsay, because starting Node on each key press would be noticeably slow.
 */
import type { Command, Option } from 'commander';
import { print } from '../output/output.ts';

export type Shell = 'bash' | 'zsh';

/** A command in the tree. `path` is its full name, such as `members remove`, or '' for the program itself. */
interface Node {
  readonly path: string;
  readonly commands: readonly Command[];
  readonly options: readonly Option[];
  /** The allowed values of its arguments. */
  readonly choices: readonly string[];
}

export async function completion(shell: Shell, program: Command): Promise<void> {
  await print(completionScript(shell, program));
}

export function completionScript(shell: Shell, program: Command): string {
  const nodes = [...nodesOf(program, '')];
  return shell === 'bash' ? bashScript(nodes) : zshScript(nodes);
}

function* nodesOf(command: Command, path: string): Generator<Node> {
  const help = command.createHelp();
  const commands = help.visibleCommands(command);
  yield {
    path,
    commands,
    options: help.visibleOptions(command),
    choices: command.registeredArguments.flatMap(({ argChoices }) => argChoices ?? []),
  };
  for (const each of command.commands) yield* nodesOf(each, path === '' ? each.name() : `${path} ${each.name()}`);
}

const flagsOf = ({ short, long }: Option): string[] => [short, long].filter((flag) => flag !== undefined);

/** The kind of value that follows an option. */
type Value = { readonly words: readonly string[] } | 'file' | 'directory' | 'other';

/**
 * Returns undefined for an option that takes no value. The placeholder in the option's definition (bin/definitions)
 * decides whether paths are completed: it must be named `file` or `directory`, as in `--dir <directory>`.
 */
function valueOf({ argChoices, flags }: Option): Value | undefined {
  const [, name] = /[<[]([^.\]>]+)/.exec(flags) ?? [];
  if (name === undefined) return undefined;
  if (argChoices !== undefined) return { words: argChoices };
  return name === 'file' || name === 'directory' ? name : 'other';
}

const quoted = (text: string): string => `'${text.replaceAll("'", `'\\''`)}'`;

/** Returns the shell `case` branches for option values, grouping the `PATH:OPTION` patterns that share a completion. */
function valueCases(nodes: readonly Node[], actionOf: (value: Value) => string): string[] {
  const patterns = new Map<string, string[]>();
  for (const { path, options } of nodes) {
    for (const option of options) {
      const value = valueOf(option);
      if (value === undefined) continue;
      const action = actionOf(value);
      patterns.set(action, [
        ...(patterns.get(action) ?? []),
        ...flagsOf(option).map((flag) => quoted(`${path}:${flag}`)),
      ]);
    }
  }
  return [...patterns].map(([action, each]) => `    ${each.join('|')})\n      ${action}\n      return\n      ;;`);
}

/**
 * Returns shell code, for both bash and zsh, that appends `word` to `$path` if it names a subcommand. zsh ties `path`
 * to `PATH`, so `zshScript` renames the variable by replacing text. Check those replacements after a change here.
 */
function pathLoop(nodes: readonly Node[], word: string): string {
  const paths = nodes.filter(({ path }) => path !== '').map(({ path }) => quoted(path));
  return `    case "\${path:+$path }${word}" in
      ${paths.join('|')}) path="\${path:+$path }${word}" ;;
    esac`;
}

// ---------------------------------------------------------------- bash

function bashScript(nodes: readonly Node[]): string {
  const actions = (value: Value): string => {
    if (value === 'file') return 'COMPREPLY=($(compgen -f -- "$current"))';
    if (value === 'directory') return 'COMPREPLY=($(compgen -d -- "$current"))';
    if (value === 'other') return 'COMPREPLY=()';
    return `COMPREPLY=($(compgen -W ${quoted(value.words.join(' '))} -- "$current"))`;
  };
  const words = nodes.map(({ path, commands, options, choices }) => {
    const all = [...commands.map((each) => each.name()), ...choices, ...options.flatMap(flagsOf)];
    return `    ${quoted(path)}) words=${quoted(all.join(' '))} ;;`;
  });
  return `# Completion of hearsay for bash. To enable it, add this line to ~/.bashrc:
#   source <(hearsay completion bash)
_hearsay() {
  local current=\${COMP_WORDS[COMP_CWORD]} previous=\${COMP_WORDS[COMP_CWORD - 1]} path='' words='' i
  for ((i = 1; i < COMP_CWORD; i++)); do
${pathLoop(nodes, '${COMP_WORDS[i]}')}
  done
  case "$path:$previous" in
${valueCases(nodes, actions).join('\n')}
  esac
  case "$path" in
${words.join('\n')}
  esac
  COMPREPLY=($(compgen -W "$words" -- "$current"))
}
complete -o filenames -F _hearsay hearsay`;
}

// ---------------------------------------------------------------- zsh

function zshScript(nodes: readonly Node[]): string {
  const actions = (value: Value): string => {
    if (value === 'file') return '_files';
    if (value === 'directory') return '_files -/';
    if (value === 'other') return '_message value';
    return `compadd -- ${value.words.map(quoted).join(' ')}`;
  };
  const described = nodes.map(({ path, commands, options, choices }) => {
    const lines = [
      ...commands.map((each) => [each.name(), each.description()] as const),
      ...choices.map((choice) => [choice, ''] as const),
      ...options.flatMap((option) => flagsOf(option).map((flag) => [flag, option.description] as const)),
    ];
    const items = lines.map(([word, text]) => quoted(`${word}:${text.replaceAll('\\n', ' ')}`));
    return `    ${quoted(path)}) told=(${items.join(' ')}) ;;`;
  });
  return `#compdef hearsay
# Completion of hearsay for zsh. To enable it, add this line to ~/.zshrc after compinit:
#   source <(hearsay completion zsh)
_hearsay() {
  local path_='' i
  local -a told
  for ((i = 2; i < CURRENT; i++)); do
${pathLoop(nodes, '${words[i]}').replaceAll('$path', '$path_').replaceAll('{path:', '{path_:').replaceAll('path=', 'path_=')}
  done
  case "$path_:\${words[CURRENT - 1]}" in
${valueCases(nodes, actions).join('\n')}
  esac
  case "$path_" in
${described.join('\n')}
  esac
  _describe command told
}
# The script is either autoloaded from fpath or sourced.
if [[ \${funcstack[1]} == _hearsay ]]; then _hearsay "$@"; else compdef _hearsay hearsay; fi`;
}
