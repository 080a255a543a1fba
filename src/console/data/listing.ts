/** A live, paged listing, and the rows of keys and map fields. */
import type { ComponentChildren, VNode } from 'preact';
import { useState } from 'preact/hooks';
import { isInternalField, isTrashedRow } from '../../api/text/internal-fields.ts';
import { fromAnswer, type Json } from '../../api/http/json.ts';
import { plural } from '../format.ts';
import { html } from '../html.ts';
import { ErrorNotice, Loading } from '../states.ts';
import { type Changes, useLive } from './live.ts';
import { type Listing, type Position, readPage } from './paging.ts';
import { Name } from './parts.ts';
import { isFile, type Type, TYPE_LABELS } from './place.ts';
import { previewOf } from './text.ts';

interface PagedProps<Item> {
  readonly label: string;
  readonly changes: Changes;
  /** The key whose changes reload the page. Undefined for all keys. */
  readonly watched?: string;
  readonly listing: (signal: AbortSignal) => Listing<Item>;
  readonly row: (item: Item) => ComponentChildren;
  readonly empty: ComponentChildren;
}

export function Paged<Item>({ label, changes, watched, listing, row, empty }: PagedProps<Item>): VNode {
  const [position, setPosition] = useState<Position>({});
  const { data, error } = useLive(changes, watched, (signal) => readPage(listing(signal), position), [position]);
  const { items, previous, next } = data ?? {};
  // The buttons stay in place and focusable while a page loads, so that the keyboard focus is not lost.
  const button = (text: string, to: Position | undefined): VNode =>
    html`<button class="small" aria-disabled=${!to} onClick=${() => to && setPosition(to)}>${text}</button>`;
  const isPaged = previous ?? next ?? (data === undefined && Object.keys(position).length > 0);
  return html`<${ErrorNotice} error=${error} />
    ${
      isPaged &&
      html`<nav class="actions" aria-label="Pages of ${label}">
        ${button('First', previous || error ? {} : undefined)}${button('Previous', previous)}
        ${button('Next', next)}${button('Last', next && { reverse: true })}
      </nav>`
    }
    ${items === undefined ? !error && html`<${Loading} />` : items.length === 0 ? empty : html`<ul class="data-rows" aria-label=${label}>${items.map(row)}</ul>`}`;
}

/** An item of a listing of keys or fields. */
export interface Listed {
  /** Absent for a field. */
  readonly key?: string;
  readonly type: Type;
  readonly kinds?: readonly Type[];
  readonly value?: Json;
  readonly isDamaged?: true;
}

/** A map can hold a list, documents, a stock and ordinary fields at once. Each gets its own row. */
export const typesOf = ({ type, kinds }: Listed): readonly Type[] => kinds ?? [type];

export function summaryOf(
  { key = '', value: json, kinds, isDamaged }: Omit<Listed, 'type'>,
  type?: Type,
): ComponentChildren {
  if (isDamaged) return html`<span class="badge bad">corrupt</span>`;
  if (type === 'document' || (kinds?.length ?? 0) > 1) return '';
  if (json === undefined) return 'large';
  if (type === 'map' && isTrashedRow(key, json)) return html`<span class="badge warn">in the trash</span>`;
  if (type === 'map') {
    const shown = Object.entries(json as object).filter(([name, each]) => !isInternalField(key, [name], each));
    return plural(shown.length, 'field');
  }
  const value = fromAnswer(json);
  if (type === 'counter' || type === 'stock') return String(value as bigint);
  if (type?.startsWith('flag')) return 'on';
  return isFile(value) ? `file ${previewOf((value as { name?: string }).name ?? '')}` : previewOf(value);
}

export const rowsOf = (name: string, item: Listed, hrefTo: (type: Type) => string, current?: Type): VNode[] =>
  typesOf(item).map(
    (type) => html`<li key=${`${type} ${name}`}>
      <a href=${hrefTo(type)} aria-current=${type === current || undefined}>
        <span class="mono"><${Name} text=${name} /></span><span class="badge">${TYPE_LABELS[type]}</span>
        <span class="data-summary mono muted">${summaryOf(item, type)}</span>
      </a>
    </li>`,
  );
