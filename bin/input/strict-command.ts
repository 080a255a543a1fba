/**
 * Commander takes any word as an option's value. With an unset variable, `--prefix $PREFIX --dry-run` would then write,
 * under the prefix "--dry-run". So a value must not be one of the command's own long options, unless it follows a `=`.
 */
import { Command, type ParseOptionsResult } from 'commander';

export class StrictCommand extends Command {
  override createCommand(name?: string): Command {
    return new StrictCommand(name);
  }

  override parseOptions(words: string[]): ParseOptionsResult {
    for (let at = 0; at < words.length && words[at] !== '--'; at++) {
      const option = this.options.find(({ long, short }) => [long, short].includes(words[at]));
      if (option?.required !== true) continue;
      const value = words[++at] ?? '';
      const next = value.replace(/=.*/s, '');
      if (next === '--help' || this.options.some(({ long }) => long === next))
        this.error(
          `error: option '${option.flags}' has no value before ${next}. If that is the value, write ${option.long}=${value}`,
          { code: 'commander.optionMissingArgument' },
        );
    }
    return super.parseOptions(words);
  }
}
