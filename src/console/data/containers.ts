/**
 * Views of the types that hold many records: sets, lists, maps and documents.
 *
 * Lists and documents are stored as maps with reserved field names (crdts/handles/map-kinds.ts).
 */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { ITEM } from '../../../crdts/lists/list-fields.ts';
import { isInternalField } from '../../api/text/internal-fields.ts';
import { type RemoteSpace, type Json, type Page, toJson } from '../../api/client/index.ts';
import { fromAnswer } from '../../api/http/json.ts';
import { confirm } from '../dialog.ts';
import { formatAgo, formatBytes, plural } from '../format.ts';
import { html } from '../html.ts';
import { useSession } from '../session.ts';
import { Empty, ErrorNotice, Loading } from '../states.ts';
import { CreateDialog, type Entered, typedIn, ValueDialog } from './forms.ts';
import { type Listed, Paged, rowsOf, summaryOf } from './listing.ts';
import { type Changes, useLive } from './live.ts';
import type { Listing } from './paging.ts';
import { type Action, Name, ValueText } from './parts.ts';
import { isReserved, type Place, request } from './place.ts';
import { byName, previewOf } from './text.ts';

export interface ViewProps {
  readonly place: Place;
  readonly changes: Changes;
  readonly isWritable: boolean;
  readonly on: Action['on'];
  /** Returns the link to another place on the Data page. */
  readonly hrefTo: (place: Place) => string;
}

/** The paths of set elements and field names are at most this long. */
const NAME_MAX = 1_024;

const pagesOf =
  <Item>(space: RemoteSpace, place: Place, cursorOf: (item: Item) => string, order?: (a: Item, b: Item) => number) =>
  (signal: AbortSignal): Listing<Item> => ({
    read: (query) =>
      request(space, 'GET', place, {
        query: { ...query, values: !place.type?.startsWith('set') || undefined },
        signal,
      }),
    cursorOf,
    ...(order && { order }),
  });

const removeButton = (title: string, text: string, remove: () => Promise<unknown>, on: Action['on']): VNode =>
  html`<button class="small quiet danger" aria-label="Remove ${text}" onClick=${on(async () => {
    if (await confirm({ title, body: html`<code>${text}</code>`, action: 'Remove' })) await remove();
  })}>Remove</button>`;

const bodyOf = (op: string, { value, ttlMs }: Entered): object => ({
  op,
  value: toJson(value),
  ttlMs: ttlMs ?? undefined,
});

export function SetView({ place, changes, isWritable, on }: ViewProps): VNode {
  const { space } = useSession();
  const [isAdding, setAdding] = useState(false);
  const post = (body: object) => request(space, 'POST', place, { body });
  const add = async (entered: Entered): Promise<void> => {
    const query = { element: JSON.stringify(toJson(entered.value)) };
    // Adding an element again replaces its time to live.
    if (entered.ttlMs === undefined && query.element.length < 8 * NAME_MAX) {
      const { value: isThere } = await request<{ value: boolean }>(space, 'GET', place, { query });
      if (isThere) throw new Error('The set has this element. Enter a time to live to change when it expires.');
    }
    await post(bodyOf('add', entered));
  };
  const row = (value: Json): VNode => {
    const text = previewOf(fromAnswer(value), 8 * NAME_MAX);
    return html`<li key=${text} class="row">
      <bdi class="mono grow">${text}</bdi>
      ${isWritable && removeButton('Remove this element?', text, () => post({ op: 'remove', value }), on)}
    </li>`;
  };
  return html`${isWritable && html`<div><button onClick=${() => setAdding(true)}>Add element</button></div>`}
    <${Paged} label="Elements" changes=${changes} watched=${place.key} row=${row}
      listing=${pagesOf<Json>(space, place, (element) => JSON.stringify(element))} empty=${html`<${Empty} title="No elements" />`} />
    ${isAdding && html`<${ValueDialog} title="Add element" action="Add" save=${add} onClose=${() => setAdding(false)} />`}`;
}

interface Item {
  readonly id: string;
  readonly value?: Json;
}

/** Items are moved and removed by id, because their indexes shift when others change the list. */
export function ListView({ place, changes, isWritable, on, hrefTo }: ViewProps): VNode {
  const { space } = useSession();
  /** The position in the open dialog, counted from 1. */
  const [position, setPosition] = useState<string | undefined>(undefined);
  const post = (body: object) => request(space, 'POST', place, { body });
  const insert = (entered: Entered) =>
    post({ ...bodyOf('insert', entered), index: position ? Number(position) - 1 : undefined });
  const move = (id: string, reverse: boolean) =>
    on(async () => {
      // The neighbours may be on another page.
      const { items } = await request<Page<Item>>(space, 'GET', place, { query: { after: id, reverse, limit: 2 } });
      if (items.length > 0) await post({ op: 'move', id, after: items[reverse ? 1 : 0]?.id ?? null });
    });
  const row = (item: Item): VNode => {
    const [{ id }, text] = [item, summaryOf(item) as string];
    return html`<li key=${id} class="row">
      <a class="mono grow" href=${hrefTo({ key: place.key, fields: [...place.fields, ITEM + id] })}><bdi>${text}</bdi></a>
      ${
        isWritable &&
        html`<button class="small quiet" aria-label="Move ${text} up" onClick=${move(id, true)}>↑</button>
          <button class="small quiet" aria-label="Move ${text} down" onClick=${move(id, false)}>↓</button>
          ${removeButton('Remove this item?', text, () => post({ op: 'remove', id }), on)}`
      }
    </li>`;
  };
  return html`${isWritable && html`<div><button onClick=${() => setPosition('')}>Insert item</button></div>`}
    <${Paged} label="Items" changes=${changes} watched=${place.key} row=${row}
      listing=${pagesOf<Item>(space, place, ({ id }) => id)} empty=${html`<${Empty} title="No items" />`} />
    ${
      position !== undefined &&
      html`<${ValueDialog} title="Insert item" action="Insert" save=${insert} onClose=${() => setPosition(undefined)}>
        <label class="field">Position<input type="number" min="1" placeholder="At the end. 1 is the start."
          onInput=${(event: Event) => setPosition(typedIn(event))} /></label>
      <//>`
    }`;
}

export type Field = Listed & { readonly field: string };

export function MapView({ place, changes, isWritable, hrefTo }: ViewProps): VNode {
  const { space } = useSession();
  const [isAdding, setAdding] = useState(false);
  const { key, fields } = place;
  const row = (item: Field) =>
    !isReserved(item.field) &&
    (item.isDamaged || !isInternalField(key, [...fields, item.field], item.value)) &&
    rowsOf(item.field, item, (type) => hrefTo({ key, fields: [...fields, item.field], type }));
  const listing = pagesOf<Field>(
    space,
    place,
    ({ field }) => field,
    (a, b) => byName(a.field, b.field),
  );
  const onCreated = (made: Place): void => void (made.type !== 'register' && location.assign(hrefTo(made)));
  return html`${isWritable && html`<div><button onClick=${() => setAdding(true)}>New field</button></div>`}
    <${Paged} label="Fields" changes=${changes} watched=${key} row=${row} listing=${listing} empty=${html`<${Empty} title="No fields" />`} />
    ${isAdding && html`<${CreateDialog} parent=${place} onCreated=${onCreated} onClose=${() => setAdding(false)} />`}`;
}

export function DocumentView({ place: { key, fields }, changes }: ViewProps): VNode {
  const { space } = useSession();
  const handle = fields.reduce((parent, name) => parent.map().field(name), space.key(key));
  const { data, error } = useLive(changes, key, (signal) => handle.documents({ signal }));
  return html`<${ErrorNotice} error=${error} />
    ${data === undefined ? !error && html`<${Loading} />` : data.length === 0 && html`<${Empty} title="No document" />`}
    ${data?.map(
      ({ kind, bytes, chunks, changedMs, text, value = text }) => html`
        ${value !== undefined && html`<${ValueText} value=${text ?? value} />`}
        <p class="muted">
          <${Name} text=${kind} /> document, ${formatBytes(bytes)} in ${plural(chunks, 'chunk')}, changed ${formatAgo(changedMs)}.${' '}
          ${value === undefined ? 'This node cannot decode it.' : 'Only its app can edit it.'}
        </p>`,
    )}`;
}
