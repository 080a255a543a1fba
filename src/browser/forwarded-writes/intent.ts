/**
 * An edit is a function, so it cannot be sent to another tab. An *intent* is its serialisable form, such as "add 1 to
 * this counter". The leader tab turns the intent back into an edit and evaluates that against the store's current
 * state. So concurrent additions to a counter from two tabs behave like two additions in one program.
 *
 * An intent is part of a `ForwardedWrite` (tabs.ts), which tabs of different releases exchange and store. So the names
 * of its fields must not change. That includes the fields of `Edit` that travel as `attributes`.
 */
import type { Actor, Dot } from '../../../crdts/causality/dot.ts';
import type { Edit } from '../../../crdts/engine/engine.ts';
import { removalOf } from '../../../crdts/handles/handles.ts';
import { type Path, typeOf } from '../../../crdts/encoding/path.ts';
import { replaceChunks } from '../../../crdts/types/chunks.ts';
import { addToCounter, chainOf } from '../../../crdts/types/counter.ts';
import { addValue, overwrite, writeTombstone } from '../../../crdts/types/register.ts';
import { isMarkPath } from '../../../crdts/deletes/mark-path.ts';
import { withRenamedDots } from '../../../crdts/deletes/mark.ts';
import type { Clock } from '../../../crdts/causality/clock.ts';

/** The fields of an edit that travel unchanged. They must survive JSON (rescue.ts). Earlier releases ignore them. */
type Attributes = Omit<Edit, 'path' | 'decide' | 'row' | 'isOwnOnly' | 'replaces'>;

export type Intent = Operation & { readonly attributes?: Attributes };

type Operation =
  | { readonly path: Path; readonly body: Uint8Array; readonly expires: number }
  | { readonly path: Path; readonly amount: number }
  /** Adds or replaces chunks of a document. */
  | { readonly path: Path; readonly replaces: ReadonlySet<string>; readonly body: Uint8Array | undefined }
  /** Removes the record, or resets a counter. */
  | { readonly path: Path };

/** A placeholder for the dot that `decide` needs in `operationOf`. It is never the dot of an event. */
const PROBE = { actor: '\0\0\0\0\0\0\0\0' as Actor, n: 1 };

export function intentOf(edit: Edit): Intent {
  const { path: _path, decide: _decide, row: _row, isOwnOnly: _isOwnOnly, replaces: _replaces, ...attributes } = edit;
  const operation = operationOf(edit);
  if (Object.keys(attributes).length === 0) return operation;
  // A dependency may be a whole entry, with its payload. Only its dot is sent to the other tab.
  return withDependencies({ ...operation, attributes }, ({ actor, n }) => [{ actor, n }]);
}

export const editOf = (intent: Intent): Edit =>
  intent.attributes === undefined ? plainEditOf(intent) : { ...intent.attributes, ...plainEditOf(intent) };

/**
 * A follower tab's edit has a provisional dot until the leader gives it a final one (crdts/causality/provisional.ts). A
 * later intent may name the chunk under one dot while the record has it under the other, so the result replaces both.
 * `otherOf` returns the other dot, if it is known. A name in `replaces` is the actor's 8 characters followed by `n`.
 */
export function withReplaced(intent: Intent, otherOf: (dot: Dot) => Dot | undefined): Intent {
  if (!('replaces' in intent)) return intent;
  const replaces = new Set(intent.replaces);
  for (const name of intent.replaces) {
    const other = otherOf({ actor: name.slice(0, 8) as Actor, n: Number(name.slice(8)) });
    if (other !== undefined) replaces.add(other.actor + other.n);
  }
  if (intent.body === undefined || !isMarkPath(intent.path)) return { ...intent, replaces };
  // The mark of a delete lists the dots that it has seen.
  const rename = (dots: Clock): void =>
    dots.clone().forEach((actor, from, to) => {
      for (let n = from; n <= to; n++) {
        const other = otherOf({ actor, n });
        if (other !== undefined) dots.add(other.actor, other.n);
      }
    });
  return { ...intent, replaces, body: withRenamedDots(intent.body, rename) };
}

export function withDependencies(intent: Intent, rename: (dot: Dot) => readonly Dot[]): Intent {
  const dependsOn = intent.attributes?.dependsOn?.flatMap(rename);
  return dependsOn === undefined ? intent : { ...intent, attributes: { ...intent.attributes, dependsOn } };
}

/** Derives the operation by evaluating the edit against an empty record. */
function operationOf({ path, decide, replaces }: Edit): Operation {
  const decision = decide([], PROBE);
  if (replaces !== undefined) return { path, replaces, body: decision?.body };
  if (decision?.kind !== 'live') return { path };
  const { body, expires } = decision;
  if (typeOf(path) !== 'counter') return { path, body, expires };
  const { plus, minus } = chainOf({ actor: PROBE.actor, body });
  return { path, amount: plus - minus };
}

function plainEditOf(intent: Intent): Edit {
  const { path, attributes } = intent;
  if ('replaces' in intent) return replaceChunks(path, intent.replaces, intent.body);
  if ('amount' in intent) return addToCounter(path, intent.amount);
  if ('body' in intent) return (attributes?.isBeside ? addValue : overwrite)(path, intent.body, intent.expires);
  return attributes?.isTombstone ? writeTombstone(path) : removalOf(path);
}
