/**
 * An edit is a function, so it cannot be sent to another tab. An *intent* is its serialisable form, such as "add 1 to
 * this counter". The leader tab turns the intent back into an edit and evaluates that against the store's current
 * state. So concurrent additions to a counter from two tabs behave like two additions in one program.
 */
import type { Actor } from '../../crdts/dot.ts';
import type { Edit } from '../../crdts/engine.ts';
import { removalOf } from '../../crdts/handles.ts';
import { type Path, typeOf } from '../../crdts/path.ts';
import { replaceChunks } from '../../crdts/types/chunks.ts';
import { addToCounter, chainOf } from '../../crdts/types/counter.ts';
import { overwrite } from '../../crdts/types/register.ts';

export type Intent =
  | { readonly path: Path; readonly body: Uint8Array; readonly expires: number }
  | { readonly path: Path; readonly amount: number }
  /** Adds or replaces chunks of a document. */
  | { readonly path: Path; readonly replaces: ReadonlySet<string>; readonly body: Uint8Array | undefined }
  /** Removes the record, or resets a counter. */
  | { readonly path: Path };

const PROBE = { actor: '\0\0\0\0\0\0\0\0' as Actor, n: 1 };

/** Derives the intent by evaluating the edit against an empty record. */
export function intentOf({ path, decide, replaces }: Edit): Intent {
  const decision = decide([], PROBE);
  if (replaces !== undefined) return { path, replaces, body: decision?.body };
  if (decision?.kind !== 'live') return { path };
  const { body, expires } = decision;
  if (typeOf(path) !== 'counter') return { path, body, expires };
  const { plus, minus } = chainOf({ ...PROBE, time: 0, kind: 'live', body, expires });
  return { path, amount: plus - minus };
}

export function editOf(intent: Intent): Edit {
  const { path } = intent;
  if ('replaces' in intent) return replaceChunks(path, intent.replaces, intent.body);
  if ('amount' in intent) return addToCounter(path, intent.amount);
  return 'body' in intent ? overwrite(path, intent.body, intent.expires) : removalOf(path);
}
