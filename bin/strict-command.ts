/**
 * Commander takes any word as an option's value. With an unset variable, `--prefix $PREFIX --dry-run` would then write,
 * under the prefix "--dry-run". So a value must not be one of the command's own options, unless it follows a `=`.
 */
import { Command, type Option, type ParseOptionsResult } from 'commander';

export class StrictCommand extends Command {
  override createCommand(name?: string): Command {
    return new StrictCommand(name);
  }

  override parseOptions(words: string[]): ParseOptionsResult {
    for (let at = 0; at < words.length && words[at] !== '--'; at++) {
      const option = this.#optionNamed(words[at] as string);
      if (option?.required !== true) continue;
      const value = words[++at] ?? '';
      const next = this.#optionNamed(value.replace(/=.*/s, ''));
      if (next !== undefined && value.startsWith('--'))
        this.error(
          `error: option '${option.flags}' has no value before ${next.long}. If that is the value, write ${option.long}=${next.long}`,
          { code: 'commander.optionMissingArgument' },
        );
    }
    return super.parseOptions(words);
  }

  #optionNamed(word: string): Option | undefined {
    return this.options.find(({ long, short }) => word === long || word === short);
  }
}
