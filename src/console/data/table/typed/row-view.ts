/**
 * An open row of a described collection: its fields as the app names them, above the stored map.
 *
 * A collection is *described* if it is in the app's published schema (src/core/schema/description.ts).
 */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { isId } from '../../../../../crdts/rows/row-layout.ts';
import type { DescribedCollection } from '../../../../core/schema/catalog.ts';
import type { DescribedField } from '../../../../core/schema/described-field.ts';
import { html } from '../../../html.ts';
import { usePoll } from '../../../poll.ts';
import { useSession } from '../../../session.ts';
import { ErrorNotice, Loading } from '../../../states.ts';
import { MapView, type ViewProps } from '../../containers.ts';
import { notify, useLive } from '../../live.ts';
import { Name } from '../../parts.ts';
import { useCatalog } from '../../schema.ts';
import { fieldContentOf } from '../contents.ts';
import { cellAt, ID, isTrashed, isWhole, readRow, type Row, titleOf, valueAt } from '../rows.ts';
import { RowDialog } from './row-form.ts';
import { isInTrash } from '../../trash.ts';

/** The page's watch need not cover the parent's key. */
const PARENT_POLL_MS = 5_000;

export function RowView(props: ViewProps & { readonly collection: DescribedCollection }): VNode {
  const { collection, place, changes, isWritable, on, hrefTo } = props;
  const { space } = useSession();
  const { data: row, error } = useLive(changes, place.key, async () => (await readRow(space, place.key)) ?? null);
  const { data: isDeleted } = useLive(changes, place.key, () => isInTrash(space, place.key));
  // The form keeps the row that it was opened with, also if that changes or is deleted.
  const [edited, setEdited] = useState<Row | undefined>(undefined);
  const onClose = (): void => {
    setEdited(undefined);
    notify(changes, place.key);
  };
  const itemOf = (shown: Row, field: DescribedField): VNode => {
    const { name, reference } = field.description;
    const value = valueAt(shown, field);
    const key = reference && isId(value) && `${collection.under}${reference.collection}/${value}`;
    return html`<dt><${Name} text=${name} /></dt>
      <dd>${key ? html`<${Parent} rowKey=${key} href=${hrefTo({ key, fields: [], type: 'map' })} />` : fieldContentOf(shown, field)}</dd>`;
  };
  const restore = on(async () => void (await space.batch([{ key: place.key, type: 'row', op: 'restore' }])));
  const trashNotice = html`<div class="row"><span class="badge warn">in the trash</span>
    <span class="muted">The app hides this row, and all that belongs to it.</span>
    ${isWritable && html`<button class="small" onClick=${restore}>Restore</button>`}</div>`;
  if (row === undefined && !error) return html`<${Loading} />`;
  return html`${isDeleted && trashNotice}${
    row && isWhole(row) && cellAt(row, ID)
      ? html`<${ErrorNotice} error=${error} />
        ${isWritable && html`<div><button onClick=${() => setEdited(row)}>Edit row</button></div>`}
        <dl class="row-fields">${collection.fields.map((field) => itemOf(row, field))}</dl>
        <details class="row-stored"><summary>Stored fields</summary><div class="stack"><${MapView} ...${props} /></div></details>`
      : !isDeleted && html`<${MapView} ...${props} />`
  }
    ${edited && html`<${RowDialog} collection=${collection} row=${edited} onClose=${onClose} />`}`;
}

function Parent({ rowKey, href }: { readonly rowKey: string; readonly href: string }): VNode {
  const { space } = useSession();
  const collection = useCatalog().collectionAt(rowKey);
  const { data: row } = usePoll(async () => (await readRow(space, rowKey)) ?? null, PARENT_POLL_MS, [rowKey]);
  return html`<a href=${href} title=${rowKey}><${Name} text=${(row && titleOf(row)) || rowKey} /></a>
    ${row === null && html` <span class="badge bad">missing</span>`}
    ${row && isTrashed(row, collection) && html` <span class="badge warn">in the trash</span>`}`;
}
