/**
 * Reads the marks of deletes (crdts/deletes/mark.ts) from one replica's records. The laws compare the product with it, so it
 * shares only the encoding, and nothing of crdts/deletes/cover.ts.
 *
 * The marks of a key that have the same id and parent are one *deletion*.
 */
import type { Dot } from '../../../crdts/causality/dot.ts';
import { decodeMark, type Mark } from '../../../crdts/deletes/mark.ts';
import { MARK_SUFFIX } from '../../../crdts/deletes/mark-path.ts';
import { type Path, typed } from '../../../crdts/encoding/path.ts';
import { type Entry, ofKind } from '../../../crdts/records/record.ts';
import { ID_SUFFIX } from '../../../crdts/rows/row-layout.ts';

/** Returns the entries of a record, with the covered ones. */
export type Read = (path: Path) => readonly Entry[];

type Named = Pick<Mark, 'id' | 'parent'>;

export const isSameDeletion = (a: Named, b: Named): boolean => a.id === b.id && a.parent === b.parent;

/** An addition or a closure counts only beside such a mark. */
export const isMain = ({ kind }: Pick<Mark, 'kind'>): boolean => kind !== 'addition' && kind !== 'closure';

/** Here and below, `key` is the prefix of a key's paths. */
export const idPathOf = (key: Path): Path => typed(key, 'map') + ID_SUFFIX;

export const marksIn = (entries: readonly Entry[]): Mark[] =>
  ofKind(entries, 'live').flatMap(({ body }) => decodeMark(body) ?? []);

export const isListed = (marks: readonly Mark[], { actor, n }: Dot): boolean =>
  marks.some(({ seen }) => seen.has(actor, n));

/** Returns the marks of each deletion that is not void, with a main one first. */
export function deletionsAt(read: Read, key: Path): [Mark, ...Mark[]][] {
  const marks = marksIn(read(key + MARK_SUFFIX));
  const live = (path: Path): readonly Entry[] => ofKind(read(path), 'live');
  return marks
    .filter((mark) => mark === marks.find((each) => isMain(each) && isSameDeletion(each, mark)))
    .map((main): [Mark, ...Mark[]] => [main, ...marks.filter((each) => each !== main && isSameDeletion(each, main))])
    .filter((parts) => {
      const suffix = parts[0].reference?.suffix;
      if (suffix === undefined || !live(idPathOf(key)).some((id) => isListed(parts, id))) return true;
      return live(key + suffix).some(({ actor, n }) => parts.some(({ reference }) => reference?.dots.has(actor, n)));
    });
}
