import type { Command } from 'commander';

/** Every command of the tree, with the names that lead to it; the program itself is the first, with none. */
export function* commandsOf(command: Command, names: readonly string[] = []): Generator<[readonly string[], Command]> {
  yield [names, command];
  for (const each of command.commands) yield* commandsOf(each, [...names, each.name()]);
}
