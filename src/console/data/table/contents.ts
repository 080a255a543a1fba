/**
 * What a cell shows for its value.
 *
 * rows.ts defines rows, columns and cells. A `DescribedField` is a field of the app's published schema
 * (src/core/schema/described-field.ts).
 */
import type { ComponentChildren, VNode } from 'preact';
import type { Value } from '../../../api/client/index.ts';
import { fromAnswer } from '../../../api/http/json.ts';
import type { DescribedField } from '../../../core/schema/described-field.ts';
import { formatBytes } from '../../format.ts';
import { html } from '../../html.ts';
import { Name } from '../parts.ts';
import { previewOf } from '../text.ts';
import { plainText } from './drafts.ts';
import { type Cell, type Column, columnOf, filledCellAt, isSet, type Row, valueAt } from './rows.ts';

/** The most characters and set elements that a cell renders. Its width shows fewer. */
const TEXT_MAX = 200;
const ELEMENTS_MAX = 3;

/** Shows the default of a field without a value, and marks a value that the app cannot read. */
export function fieldContentOf(row: Row, field: DescribedField): ComponentChildren {
  const { type, isRequired, defaultValue } = field.description;
  const column = columnOf(field);
  const cell = filledCellAt(row, column);
  if (cell === undefined && type === 'set') return html`<i class="muted">none</i>`;
  if (cell === undefined && type === 'register') {
    if (isRequired) return html`<span class="badge bad" title="The app hides this row.">missing</span>`;
    return defaultValue !== undefined && html`<span class="muted" title="The default">${valueOf(defaultValue)}</span>`;
  }
  const issue = type === 'register' && cell?.value !== undefined && field.toShown(valueAt(row, field)).issue;
  return html`${issue && html`<span class="badge bad" title=${issue}>invalid</span> `}${contentOf(column, cell)}`;
}

export function contentOf(column: Column, cell: Cell | undefined): ComponentChildren {
  if (cell === undefined) return ['counter', 'stock'].includes(column.type) && html`<span class="mono muted">0</span>`;
  if (cell.value === undefined) return html`<i class="muted">large</i>`;
  const value = fromAnswer(cell.value);
  if (!isSet(column)) return valueOf(value);
  const elements = value as readonly Value[];
  const moreCount = elements.length - ELEMENTS_MAX;
  return html`${elements.slice(0, ELEMENTS_MAX).map((element) => html`<span class="badge">${valueOf(element)}</span> `)}
    ${moreCount > 0 && html`<span class="muted small">+${moreCount}</span>`}`;
}

/** Only text is set in the page's font, so that the text "12" does not look like the number. */
function valueOf(value: Value): VNode {
  if (value === '') return html`<i class="muted">empty text</i>`;
  if (typeof value === 'string')
    return html`<${Name} text=${value.slice(0, TEXT_MAX).replaceAll('\n', ' ↵ ')} />${value.length > TEXT_MAX && '…'}`;
  if (value instanceof Uint8Array) return html`<span class="mono muted">bytes, ${formatBytes(value.length)}</span>`;
  const isNested = typeof value === 'object' && !(value instanceof Date);
  return html`<bdi class="mono">${isNested ? previewOf(value, TEXT_MAX) : plainText(value).slice(0, TEXT_MAX)}</bdi>`;
}
