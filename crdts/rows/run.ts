/**
 * A *run* is the registers that one write puts into one row. If the row is new, the engine adds them in one step,
 * without reading a record or deciding an edit.
 *
 * A run is a shortcut over ordinary edits, one per field, and the first of them carries it. Code that knows nothing of
 * runs, such as a rule or another tab, handles those edits. Code that drops or replaces one of them ends the shortcut.
 */
import { checkedPath, type Path } from '../encoding/path.ts';
import { type Edit, RUN, type Run, type RunField } from '../records/records.ts';
import { overwrite } from '../types/register.ts';

/** Returns the edits that overwrite these fields. The first must not be a default. Throws `PathTooLong`. */
export function editsOfRun(map: Path, fields: readonly RunField[]): readonly Edit[] {
  const edits = new Array<Edit>(fields.length);
  for (let at = 0; at < fields.length; at++) {
    const { suffix, body, isDefault } = fields[at]!;
    const edit = overwrite(checkedPath(map + suffix), body, 0);
    const { path, decide } = edit;
    if (at === 0) edits[at] = { path, decide, [RUN]: { map, fields, edits } };
    else edits[at] = isDefault ? { path, decide, origin: 'default' } : edit;
  }
  return edits;
}

/** Returns the run that begins at this index, if all its edits follow unchanged. */
export function runAt(edits: readonly Edit[], index: number): Run | undefined {
  const run = edits[index]![RUN];
  if (run === undefined) return undefined;
  for (let at = 0; at < run.edits.length; at++) if (run.edits[at] !== edits[index + at]) return undefined;
  return run;
}
