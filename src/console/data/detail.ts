/** The open value: its path, the actions that all types have, and the view of its type. */
import type { FunctionComponent, VNode } from 'preact';
import { isListField } from '../../../crdts/lists/list-fields.ts';
import type { RemoteSpace, Page } from '../../api/client/index.ts';
import { confirm } from '../dialog.ts';
import { html } from '../html.ts';
import { lazy } from '../lazy.ts';
import { usePoll } from '../poll.ts';
import { hrefOf } from '../router.ts';
import { useSession } from '../session.ts';
import { ErrorNotice, Loading } from '../states.ts';
import { DocumentView, type Field, ListView, MapView, SetView, type ViewProps } from './containers.ts';
import { type Listed, typesOf } from './listing.ts';
import { type Changes, notify } from './live.ts';
import { Name, Path, useAction } from './parts.ts';
import { isDocumentField, paramsOf, type Place, request, type Type, TYPE_LABELS } from './place.ts';
import { Scalar } from './scalars.ts';
import { useCatalog } from './schema.ts';
import { StockView } from './stock.ts';
import { hasRowId, isInTrash, purge, trash } from './trash.ts';

const RowView = lazy(async () => (await import('./table/table.ts')).RowView);

const VIEWS: Partial<Record<Type, FunctionComponent<ViewProps>>> = {
  set: SetView,
  'set-remove-wins': SetView,
  list: ListView,
  map: MapView,
  document: DocumentView,
  stock: StockView,
};

interface DetailProps {
  readonly place: Place;
  readonly prefix: string;
  readonly changes: Changes;
}

export function Detail({ place: asked, prefix, changes }: DetailProps): VNode {
  const { space, canWrite } = useSession();
  const { key, fields } = asked;
  const found = usePoll(async (signal) => asked.type ?? typeAt(space, asked, signal), null);
  const type = asked.type ?? found.data;
  const place = { key, fields, type };
  const catalog = useCatalog();
  const collection = type === 'map' && fields.length === 0 ? catalog.collectionAt(key) : undefined;
  const { error, on } = useAction({ isExclusive: false, after: () => notify(changes, key) });
  const hrefTo = (to?: Place): string => hrefOf('data', { prefix: prefix || undefined, ...(to && paramsOf(to)) });
  const parentAt = (depth: number): Place => ({
    key,
    fields: fields.slice(0, depth),
    type: isListField(fields[depth] ?? '') ? 'list' : 'map',
  });
  const isWritable = canWrite(key) && !fields.some(isDocumentField);
  const remove = on(async () => {
    if (collection !== undefined) {
      if (await isInTrash(space, key)) return void ((await purge(space, place)) && location.assign(hrefTo()));
      if (await hasRowId(space, key)) return await trash(space, place, catalog, collection);
    }
    const isRow = type === 'map' && fields.length === 0 && /.\/[^/]+$/s.test(key) && (await hasRowId(space, key));
    const returnText = isRow
      ? 'It goes to the trash, from where hearsay trash restore brings it back.'
      : 'Only a backup can bring it back, with Undelete.';
    const contents = type === 'map' ? ', with all fields, lists and documents in it,' : '';
    const body = html`<${Path} place=${place} />${contents} will be deleted on all members. ${returnText}`;
    if (!(await confirm({ title: `Delete this ${type?.split('-')[0]}?`, body, action: 'Delete' }))) return;
    await request(space, 'DELETE', place, { query: { row: isRow || undefined } });
    location.assign(hrefTo(fields.length === 0 ? undefined : parentAt(fields.length - 1)));
  });
  const crumbs = [key, ...fields].map((text, depth) => {
    const name = depth > 0 && isListField(text) ? 'item' : html`<${Name} text=${text} />`;
    return depth === fields.length ? name : html`<a href=${hrefTo(parentAt(depth))}>${name}</a> › `;
  });
  return html`<section class="card stack data-detail" aria-label="Open value">
    <a class="data-back" href=${hrefTo()}>‹ All keys</a>
    <header>
      <div class="row grow">
        <h2 class="mono" tabindex="-1" ref=${focusOnce}>${crumbs}</h2>
        ${type && html`<span class="badge info">${TYPE_LABELS[type]}</span>`}
      </div>
      <div class="row">
        <a class="button small" href=${hrefOf('why', paramsOf({ key, fields }))}>Why this value?</a>
        ${isWritable && type && html`<button class="small danger" onClick=${remove}>Delete</button>`}
      </div>
    </header>
    <${ErrorNotice} error=${error ?? found.error} />
    ${
      type === undefined
        ? !found.error && html`<${Loading} />`
        : html`<${collection ? RowView : (VIEWS[type] ?? Scalar)} collection=${collection} place=${place} changes=${changes} isWritable=${isWritable} on=${on} hrefTo=${hrefTo} />`
    }
  </section>`;
}

/** Otherwise a keyboard user would have to pass all remaining keys to reach the value. */
const focusOnce = (heading: HTMLElement | null): void => queueMicrotask(() => heading?.focus());

/** Finds the type for a link that names none. Defaults to register. */
async function typeAt(space: RemoteSpace, { key, fields }: Place, signal: AbortSignal): Promise<Type> {
  const name = fields.at(-1);
  type Named = Page<Listed & Partial<Field> & { readonly key?: string }>;
  // A name sorts first among those that begin with it, and directly before itself followed by NUL.
  const { items } =
    name === undefined
      ? (await space.request<Named>('GET', '/v1/keys', { query: { prefix: key, limit: 1 }, signal })).json
      : await request<Named>(
          space,
          'GET',
          { key, fields: fields.slice(0, -1), type: 'map' },
          { query: { after: `${name}\0`, reverse: true, limit: 1 }, signal },
        );
  return items.filter((item) => (item.field ?? item.key) === (name ?? key)).flatMap(typesOf)[0] ?? 'register';
}
