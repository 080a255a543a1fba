/**
 * One page of rows. It follows the ARIA grid pattern: the table is one tab stop, arrow keys move between its cells, and
 * Enter edits or opens one.
 *
 * While a cell is edited, the rows stay as they were. A live update could otherwise move or remove what the user types.
 */
import type { ComponentChildren, VNode } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { plural } from '../../format.ts';
import { html } from '../../html.ts';
import { hrefOf, type Params } from '../../router.ts';
import { useSession } from '../../session.ts';
import { Name } from '../parts.ts';
import { paramsOf, type Place, TYPE_LABELS } from '../place.ts';
import { collectionUnder, useCatalog } from '../schema.ts';
import { contentOf, fieldContentOf } from './contents.ts';
import { CellEditor, focusOpenEditor } from './editor.ts';
import { cellAt, type Column, columnsOf, fieldOf, ID, isTrashed, isWhole, labelOf, nameOf, type Row } from './rows.ts';
import { isEditable } from './save.ts';
import { RowForm } from './typed/row-form.ts';
import type { Sort } from './sort.ts';

interface GridProps {
  readonly prefix: string;
  readonly params: Params;
  readonly sort: Sort | undefined;
  readonly rows: readonly Row[];
  readonly empty: ComponentChildren;
  readonly onSaved: (key: string) => void;
}

/** A cell by its row's key and its column's name, which outlast live updates. The name of the keys' column is ''. */
type Spot = readonly [key: string, column: string];

export function Grid({ prefix, params, sort, rows: live, empty, onSaved }: GridProps): ComponentChildren {
  const { canWrite } = useSession();
  const table = useRef<HTMLTableElement>(null);
  const [[activeKey, activeName], setActive] = useState<Spot>(['', '']);
  const [editing, setEditing] = useState<{ readonly spot: Spot; readonly rows: readonly Row[] } | undefined>(undefined);
  const rows = editing?.rows ?? live;
  const catalog = useCatalog();
  const { columns, omitted } = columnsOf(rows, collectionUnder(catalog, prefix));
  const y = Math.max(
    0,
    rows.findIndex(({ key }) => key === activeKey),
  );
  const x = columns.findIndex((column) => nameOf(column) === activeName) + 1;
  const focus = (row: number, column: number): void => table.current?.tBodies[0]?.rows[row]?.cells[column]?.focus();

  // Removing the focused editor or row would send the keyboard user back to the top of the page.
  const hadFocus = table.current?.contains(document.activeElement);
  useLayoutEffect(() => void (hadFocus && document.activeElement === document.body && focus(y, x)));

  if (rows.length === 0) return empty;
  const onKeyDown = (event: KeyboardEvent): void => {
    const [lastY, lastX] = [rows.length - 1, columns.length];
    const moves: Readonly<Record<string, readonly [number, number]>> = {
      ArrowUp: [y - 1, x],
      ArrowDown: [y + 1, x],
      ArrowLeft: [y, x - 1],
      ArrowRight: [y, x + 1],
      PageUp: [Math.max(0, y - 10), x],
      PageDown: [Math.min(lastY, y + 10), x],
      Home: [event.ctrlKey ? 0 : y, 0],
      End: [event.ctrlKey ? lastY : y, lastX],
    };
    const move = moves[event.key];
    if ((event.target as Element).closest('thead') !== null) return;
    if (event.altKey || event.metaKey || (move === undefined && event.key !== 'Enter' && event.key !== 'F2')) return;
    event.preventDefault();
    if (move !== undefined) return focus(...move);
    const cell = event.target as HTMLElement;
    (cell.querySelector<HTMLElement>('.cell-open') ?? cell).click();
  };
  const hrefTo = (place: Place): string => hrefOf('data', { prefix: prefix || undefined, ...paramsOf(place) });
  const common = (spot: Spot, isActive: boolean): object => ({
    tabindex: isActive ? 0 : -1,
    onFocus: () => setActive(spot),
  });

  const cellOf = (row: Row, column: Column, isActive: boolean): VNode => {
    const [cell, name] = [cellAt(row, column), nameOf(column)];
    const spot: Spot = [row.key, name];
    const place = { key: row.key, fields: [column.field], type: column.type };
    const collection = isWhole(row) && cellAt(row, ID) ? catalog.collectionAt(row.key) : undefined;
    const field = fieldOf(collection, column);
    if (editing?.spot[0] === row.key && editing.spot[1] === name) {
      const onClose = (isSaved: boolean): void => {
        setActive(spot);
        setEditing((open) => (open === editing ? undefined : open));
        if (isSaved) onSaved(row.key);
      };
      const editor = field
        ? html`<${RowForm} collection=${collection} row=${row} only=${field} onClose=${(key?: string) => onClose(key !== undefined)} />`
        : html`<${CellEditor} row=${row} column=${column} rows=${rows} onClose=${onClose} />`;
      return html`<td key=${name} class="editing" ...${common(spot, isActive)}>${editor}</td>`;
    }
    const content = field ? fieldContentOf(row, field) : contentOf(column, cell);
    const canEdit = canWrite(row.key) && isEditable(row, column);
    const onClick = (event: Event): void => {
      if ((event.target as Element).closest('a') !== null) return;
      if (editing) focusOpenEditor();
      else setEditing({ spot, rows });
    };
    return html`<td key=${name} class=${canEdit ? 'editable' : ''} aria-readonly=${!canEdit} ...${common(spot, isActive)}
      onClick=${canEdit ? onClick : undefined}><div class="cell">
      ${cell?.hasConflict && html`<a class="badge warn" tabindex="-1" href=${hrefOf('why', paramsOf(place))}>conflict</a> `}
      ${canEdit || (!cell && column.type !== 'stock') ? content : html`<a class="cell-open" tabindex="-1" href=${hrefTo(place)}>${content}</a>`}
    </div></td>`;
  };

  // A click goes from ascending to descending order, and then back to the order of the keys.
  const headOf = (column: Column): VNode => {
    const name = nameOf(column);
    const own = sort && nameOf(sort.column) === name ? (sort.isDescending ? 'descending' : 'ascending') : undefined;
    const next = { sort: own === 'descending' ? undefined : name, order: own === 'ascending' ? 'desc' : undefined };
    const href = hrefOf('data', { ...params, after: undefined, reverse: undefined, ...next });
    return html`<th scope="col" key=${name} aria-sort=${own}><div class="cell">
      <a class="rows-sort" href=${href} onClick=${(event: Event) => focusOpenEditor() && event.preventDefault()}><${Name} text=${labelOf(column)} /></a>
      ${column.type !== 'register' && html` <span class="badge">${TYPE_LABELS[column.type]}</span>`}</div></th>`;
  };

  return html`<div class="scroll rows-scroll">
      <table ref=${table} class="rows-table" role="grid" aria-label="Rows" onKeyDown=${onKeyDown}>
        <thead><tr>
          <th scope="col">Key</th>
          ${columns.map(headOf)}
        </tr></thead>
        <tbody>${rows.map(
          (row, at) => html`<tr key=${row.key}>
            <th scope="row" ...${common([row.key, ''], at === y && x === 0)}><div class="cell">
              ${row.isDamaged && html`<span class="badge bad">corrupt</span> `}
              ${isTrashed(row, catalog.collectionAt(row.key)) && html`<span class="badge warn">in the trash</span> `}
              <a class="cell-open mono" tabindex="-1" title=${row.key} href=${hrefTo({ key: row.key, fields: [], type: 'map' })}>
                <${Name} text=${row.key.slice(prefix.lastIndexOf('/') + 1) || row.key} /></a>
            </div></th>
            ${columns.map((column, i) => cellOf(row, column, at === y && i + 1 === x))}
          </tr>`,
        )}</tbody>
      </table>
    </div>
    ${omitted > 0 && html`<p class="muted small">The table omits ${plural(omitted, 'rare column')}. Open a row to see all its fields. The filter and the CSV file cover them.</p>`}`;
}
