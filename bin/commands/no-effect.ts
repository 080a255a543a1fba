/**
 * Tells the user when a removal found nothing to remove. The usual cause is a typo, or a prefix in place of a key. The
 * command still succeeds, so that a script can repeat it. With `--json`, the empty `dots` say the same.
 */
import { URL_DEFAULT } from '../input/arguments.ts';
import { jsonText } from '../output/controls.ts';
import { exactCountText, shellQuote } from '../formats/format.ts';
import { type Json, note } from '../output/output.ts';
import { sourceOf } from '../access/source.ts';
import { typesAt } from '../access/types-at.ts';
import { wildcardHint } from '../input/wildcards.ts';
import type { PlaceOptions } from './data.ts';

export interface Removal {
  readonly dots: readonly string[];
  readonly isUnfinished?: boolean;
}

/** Counts the keys or elements for which a command changed nothing. */
export class Misses<Item extends Json> {
  first: Item | undefined;
  #count = 0;

  /** Returns `answer`. */
  count(item: Item, answer: Removal): Removal {
    if (answer.dots.length === 0 && answer.isUnfinished !== true && this.#count++ === 0) this.first = item;
    return answer;
  }

  get text(): string {
    return jsonText(this.first) + (this.#count > 1 ? ` and ${exactCountText(this.#count - 1)} more` : '');
  }
}

export async function noteMissedKeys(
  command: 'del' | 'disable',
  misses: Misses<string>,
  options: PlaceOptions,
): Promise<void> {
  if (misses.first === undefined || options.json) return;
  const field = options.field === undefined ? '' : `the field ${options.field.map(jsonText).join(' → ')} of `;
  const what =
    command === 'del' ? `Nothing to delete: no ${options.type ?? 'value'}` : 'Nothing to disable: no flag is on';
  note(`${what} at ${field}${misses.text}.`);
  // The token may not allow the lookups.
  const hint = await hintFor(command, misses.first, options).catch(() => undefined);
  if (hint !== undefined) note(hint);
}

async function hintFor(command: string, key: string, options: PlaceOptions): Promise<string | undefined> {
  const { field = [], type, space } = options;
  if ((await typesAt(key, [], options)).length > 0) {
    const types = command === 'del' ? await typesAt(key, field, options) : [];
    return types.length > 0 ? `It holds a ${types.join(' and a ')}.` : undefined;
  }
  await using source = await sourceOf(options);
  const { items } = await source.ask<{ items: unknown[] }>('GET', '/v1/keys', { prefix: key, limit: 1 });
  // An empty key usually comes from an unset shell variable, and is a prefix of everything.
  if (items.length === 0 || key === '') return wildcardHint(key, 'hearsay ls --keys --all');
  const flag = (name: string, value: string | undefined): string =>
    value === undefined ? '' : ` --${name} ${shellQuote(value)}`;
  // The suggestion must not reach another node, or remove more than this command would.
  const isUsual = options.url === (process.env['HEARSAY_URL'] ?? URL_DEFAULT);
  const where =
    flag('url', isUsual ? undefined : options.url) +
    flag('token-file', options.tokenFile) +
    flag('space', space || undefined);
  const part = field.map((name) => flag('field', name)).join('') + flag('type', type);
  return `It is a prefix of other keys. For all of them: hearsay ls --keys --all ${shellQuote(key)}${where} | hearsay ${command} -${part}${where}`;
}
