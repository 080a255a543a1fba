/** Fits the edits of a batch to the marks of deletes (crdts/deletes/mark.ts), just before each is applied. */
import type { Clock } from '../../../../crdts/causality/clock.ts';
import type { Actor } from '../../../../crdts/causality/dot.ts';
import { withRenamedDots } from '../../../../crdts/deletes/mark.ts';
import { isMarkPath } from '../../../../crdts/deletes/mark-path.ts';
import type { Edit, Engine } from '../../../../crdts/engine/engine.ts';
import type { Key, OrderedStore } from '../../../../crdts/ordered/store.ts';
import { fromByteString, toByteString } from '../../../../crdts/encoding/bytes.ts';
import { dotOfKey, keyOfDot } from '../../../../crdts/records/records.ts';
import type { Link } from '../../sync/link.ts';

/** The dot of the last mark that this leaf has written. */
const LAST_MARK: Key = 'h\0\0Dw';

/** A draft's actor before the first write, and that of a follower tab. */
const isPlaceholder = (actor: Actor): boolean => actor.startsWith('\0\0');

/**
 * Returns an edit that leaves what deletes cover. `first` is the number of the batch's first event.
 *
 * A delete may have seen earlier edits of its own batch, whose dots it could only guess. It gets the real ones instead.
 */
export function fittedToMarks(engine: Engine, edit: Edit, first: number, isLeaf: boolean): Edit {
  if (!isMarkPath(edit.path)) return engine.marks.coverAt(edit.path)?.spare(edit) ?? edit;
  const decide: Edit['decide'] = (seen, dot) => {
    const decision = edit.decide(seen, dot);
    if (decision !== null && isLeaf) engine.store.put(LAST_MARK, fromByteString(keyOfDot(dot.actor, dot.n)));
    if (decision?.kind !== 'live') return decision;
    const isGuessed = (actor: Actor, n: number): boolean =>
      actor === dot.actor ? n >= first : isPlaceholder(actor) && !engine.clock.has(actor, n);
    const rename = (dots: Clock): void => {
      const guessed = [...dots.actors()].filter((actor) => isGuessed(actor, dots.max(actor)));
      for (const actor of guessed) dots.remove(actor, actor === dot.actor ? first : 1, dots.max(actor));
      if (guessed.length === 0 || first === dot.n) return;
      if (edit.hides === undefined) return void dots.add(dot.actor, first, dot.n - 1);
      for (const { actor, n } of engine.read(edit.hides).entries)
        if (actor === dot.actor && n >= first) dots.add(actor, n);
    };
    return {
      ...decision,
      body: withRenamedDots(decision.body, rename, ({ actor, begin }) => !isGuessed(actor, begin)),
    };
  };
  return { ...edit, decide };
}

/** The rules of 0.6.0 refuse a mark. So a leaf sends nothing to such a member, until a later one has passed its last mark on. */
export function holdsBackMarks(store: OrderedStore, { info, peer }: Link): boolean {
  const last = info?.appliesRules === true && !info.readsMarks ? store.get(LAST_MARK) : undefined;
  if (last === undefined) return false;
  const { actor, n } = dotOfKey(toByteString(last));
  return !peer.has(actor, n);
}
