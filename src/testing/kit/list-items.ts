/**
 * Names list items by their values in the trace of one run. An item is stored under its position (crdts/lists/list.ts),
 * which tells a reader nothing. A move writes no value, so the values are remembered.
 */
import { parsePath, type Path } from '../../../crdts/encoding/path.ts';
import { ITEM, isListField, TO } from '../../../crdts/lists/list-fields.ts';
import { isPosition } from '../../../crdts/lists/positions.ts';

export class ListItems {
  /** By the list and the id. An item with fields is named by the first value that was written to it. */
  readonly #names = new Map<string, string>();

  /**
   * Call for each write, in order, with the record's values as text. Returns a phrase such as `item "tea" of cart (moved)`.
   * It is empty for the bookkeeping of a list, and undefined for a record outside any list.
   */
  describe(path: Path, before: string | undefined, after: string | undefined): string | undefined {
    const { key, fields } = parsePath(path);
    const at = fields.findIndex(isListField);
    if (at < 0) return undefined;
    const list = [key, ...fields.slice(0, at)].join('.');
    const [field, ...inner] = fields.slice(at) as [string, ...string[]];
    const isMove = field === TO && isPosition(inner[0] ?? '') && after !== undefined;
    if (!isMove && !field.startsWith(ITEM)) return '';
    const id = `${list} ${isMove ? ITEM + inner[0] : field}`;
    const item = (name = this.#names.get(id) ?? 'without a value'): string => `item ${name} of ${list}`;
    if (isMove) return `${item()} (moved)`;
    if (after !== undefined && (inner.length === 0 || !this.#names.has(id))) this.#names.set(id, after);
    if (inner.length > 0) {
      const name = inner.filter((each) => !isListField(each)).join('.');
      return `${item()} (${after === undefined ? `${name} deleted` : `${name} = ${after}`})`;
    }
    if (before === undefined) return after === undefined ? '' : `${item(after)} (new)`;
    return `${item(before)} (${after === undefined ? 'deleted' : `now ${after}`})`;
  }
}
