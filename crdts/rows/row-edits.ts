/**
 * `RowEdits` groups the registers that one write puts into one row. If the row is new, the engine adds them in one
 * step, without reading a record or deciding an edit.
 *
 * The group is a shortcut over ordinary edits, one per field, and the first of them carries it. Code that knows nothing
 * of groups, such as a rule or another tab, handles those edits. Code that drops or replaces one of them ends the
 * shortcut.
 *
 * A *default* is a value that nobody has entered. It loses against any concurrent value that is not a default too
 * (crdts/records/origin.ts).
 */
import { checkedPath, type Path } from '../encoding/path.ts';
import { type Edit, RUN, type RowEdits, type RowRegister } from '../records/records.ts';
import { overwrite } from '../types/register.ts';

/** Returns the edits that overwrite these fields. The first must not be a default. Throws `PathTooLong`. */
export function editsOfRegisters(map: Path, fields: readonly RowRegister[]): readonly Edit[] {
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

/** Returns the group that begins at this index, if all its edits follow unchanged. */
export function rowEditsAt(edits: readonly Edit[], index: number): RowEdits | undefined {
  const rowEdits = edits[index]![RUN];
  if (rowEdits === undefined) return undefined;
  for (let at = 0; at < rowEdits.edits.length; at++) if (rowEdits.edits[at] !== edits[index + at]) return undefined;
  return rowEdits;
}
