/** A hint for users who type a wildcard pattern where a key prefix is expected. */
import { shellQuote } from '../formats/format.ts';
import { note } from '../output/output.ts';

/**
 * Returns a hint that suggests `user:` for `user:*`, or undefined if `text` has no wildcard. `again` is the command to
 * suggest. An asterisk can be part of a key, so callers that search show the hint only if they found nothing.
 */
export function wildcardHint(text: string, again: string): string | undefined {
  const at = text.search(/[*%]/);
  if (at < 0) return undefined;
  const beginning = text.slice(0, at);
  const suggestion = `${again}${beginning === '' ? '' : ` ${shellQuote(beginning)}`}`;
  return `Wildcards are not supported: ${shellQuote(text)} is matched literally. To match by prefix: ${suggestion}`;
}

export function warnOfWildcards(text: string, again: string): void {
  const hint = wildcardHint(text, again);
  if (hint !== undefined) note(hint);
}
