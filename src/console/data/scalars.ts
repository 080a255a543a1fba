/** Views of the types that are one record: registers, counters and flags. `explain` gives their versions and expiry. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { ExplainedRecord, TypeName } from '../../api/client/index.ts';
import { confirm } from '../dialog.ts';
import { formatBytes, formatCount } from '../format.ts';
import { html } from '../html.ts';
import { hrefOf } from '../router.ts';
import { useSession } from '../session.ts';
import { Empty, ErrorNotice, Loading } from '../states.ts';
import type { ViewProps } from './containers.ts';
import { type Entered, typedIn, ValueDialog } from './forms.ts';
import { useLive } from './live.ts';
import { expiryText, ValueText } from './parts.ts';
import { isFile, paramsOf, type Place, request } from './place.ts';
import { escaped, kindOf, previewOf } from './text.ts';

/** Null if nothing is stored. */
type Stored = ExplainedRecord | null;
type ScalarProps = ViewProps & { readonly record: Stored };

/** Returns the dots of a record's concurrent versions. */
export const versionsOf = (record: Stored): string[] =>
  record?.dots.filter(({ outcome }) => outcome === 'wins' || outcome === 'loses').map(({ dot }) => dot) ?? [];

/**
 * False if the node may have omitted concurrent versions. It sets `dotCount` if it has cut the list of dots. Tombstones
 * (`remembered`) come last, so a list that ends with one still has all versions.
 */
const hasAllVersions = (record: Stored): boolean =>
  record?.dotCount === undefined || record.dots.at(-1)?.outcome === 'remembered';

function useReader({ key, fields, type }: Place): (signal?: AbortSignal) => Promise<Stored> {
  const { space } = useSession();
  return async (signal) => (await space.explain(key, { fields, type: type as TypeName, signal })).items[0] ?? null;
}

export function Scalar(props: ViewProps): VNode {
  const { place, changes } = props;
  const { data: record, error } = useLive(changes, place.key, useReader(place));
  const view = place.type === 'register' ? Register : place.type === 'counter' ? Counter : Flag;
  return html`<${ErrorNotice} error=${error} />
    ${record === undefined ? !error && html`<${Loading} />` : html`<${view} ...${props} record=${record} />`}
    ${record?.isPresent && record.expiresMs && html`<p class="muted">${expiryText(record.expiresMs)}</p>`}`;
}

function Register({ place, record, isWritable }: ScalarProps): VNode {
  /** The record as it was when the editor opened. */
  const [base, setBase] = useState<Stored | undefined>(undefined);
  const value = record?.value;
  const count = versionsOf(record).length;
  const file = place.fields.length === 0 && isFile(value) && (value as { name: string; size: number });
  return html`${
    count > 1 &&
    html`<p class="notice warn"><strong>${hasAllVersions(record) ? '' : 'At least '}${count} concurrent versions.</strong> This one wins.${' '}
      <a href=${hrefOf('why', paramsOf(place))}>Compare them</a></p>`
  }
    ${value === undefined ? html`<${Empty} title="No value">It was deleted, has expired or was never written.<//>` : html`<${ValueText} value=${value} />`}
    <div class="row">
      ${isWritable && !file && hasAllVersions(record) && html`<button onClick=${() => setBase(record)}>Edit</button>`}
      <span class="muted">${
        file
          ? `The description of the file ${escaped(String(file.name))} (${formatBytes(file.size)}). It cannot be edited.`
          : value !== undefined && `Stored as ${kindOf(value)}`
      }</span>
    </div>
    ${base !== undefined && html`<${Editor} place=${place} base=${base} record=${record} onClose=${() => setBase(undefined)} />`}`;
}

interface EditorProps {
  readonly place: Place;
  readonly base: Stored;
  readonly record: Stored;
  readonly onClose: () => void;
}

/** Save replaces only the versions that the editor started from. The node keeps the expiry time. */
function Editor({ place, base, record, onClose }: EditorProps): VNode {
  const { space } = useSession();
  const read = useReader(place);
  const count = versionsOf(base).length;
  const isChanged = versionsOf(record).join() !== versionsOf(base).join();
  const replace = async (old: Stored, entered: Entered): Promise<unknown> => {
    const isSame = old?.value !== undefined && previewOf(old.value, Infinity) === previewOf(entered.value, Infinity);
    // A new version of the same value could win against a concurrent edit.
    if (isSame && !isChanged && count === 1 && entered.ttlMs === undefined) return true;
    const to = kindOf(entered.value);
    const from = old?.value === undefined ? to : kindOf(old.value);
    const question = { title: `Change the type from ${from} to ${to}?`, action: 'Change type', isDangerous: false };
    if (from !== to && !(await confirm({ ...question, body: 'Programs that read it may expect the old type.' })))
      return false;
    return space.resolve(place.key, { fields: place.fields, seen: versionsOf(old), ...entered });
  };
  return html`<${ValueDialog} title="Edit value" action="Save" initial=${base?.value} onClose=${onClose}
    ttlHint=${record?.isPresent && record.expiresMs ? `Unchanged. ${expiryText(record.expiresMs)}` : 'never'}
    save=${(entered: Entered) => replace(base, entered)}
    overwrite=${isChanged && (async (entered: Entered) => replace(await read(), entered))}>
    ${count > 1 && html`<p class="notice warn">Saving replaces all ${count} concurrent versions.</p>`}
    ${
      isChanged &&
      html`<p class="notice warn" role="status"><strong>The value changed while you were editing.</strong>${' '}
        ${
          record?.value === undefined
            ? 'It was deleted or has expired. Overwrite stores yours again, with the time to live below.'
            : html`It is <code>${previewOf(record.value)}</code>. Overwrite replaces it with yours.`
        }</p>`
    }
  <//>`;
}

function Counter({ place, record, isWritable, on }: ScalarProps): VNode {
  const { space } = useSession();
  const [amount, setAmount] = useState('1');
  const add = (sign: number) =>
    on(async () => {
      if (!/^-?\d+$/.test(amount.trim()) || !Number.isSafeInteger(Number(amount)))
        throw new Error('The amount must be a whole number below 2^53.');
      await request(space, 'POST', place, { body: { op: 'add', amount: sign * Number(amount) } });
    });
  return html`<output class="data-figure">${formatCount((record?.value ?? 0) as number)}</output>
    ${
      isWritable &&
      html`<form class="row" onSubmit=${add(1)}>
        <input aria-label="Amount" size="10" inputmode="numeric" value=${amount} onInput=${(event: Event) => setAmount(typedIn(event))} />
        <button>Add</button><button type="button" onClick=${add(-1)}>Subtract</button>
      </form>`
    }`;
}

function Flag({ place, record, isWritable, on }: ScalarProps): VNode {
  const { space } = useSession();
  const isOn = record?.isPresent === true;
  const toggle = on(async () => {
    const body = 'Its time to live is removed too.';
    if (isOn && record.expiresMs && !(await confirm({ title: 'Turn the flag off?', body, action: 'Turn off' }))) return;
    await request(space, 'PUT', place, { body: { value: !isOn } });
  });
  return html`<output class="data-figure">${isOn ? 'On' : 'Off'}</output>
    <div class="row">
      ${isWritable && html`<button onClick=${toggle}>Turn ${isOn ? 'off' : 'on'}</button>`}
      <span class="muted">A flag that is off is not listed.</span>
    </div>`;
}
