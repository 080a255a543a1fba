/**
 * Compares two versions of a collection, for `checkSchema`. A difference can harm in three ways: the new version hides
 * stored rows or values, members refuse what the old version writes, or the old version hides what the new one writes.
 * The last two follow from the descriptions. For the first, each difference says which rows to count.
 */
import type { DescribedCollection } from '../../../core/schema/catalog.ts';
import type { DescribedField } from '../../../core/schema/described-field.ts';
import type { CollectionDescription, FieldDescription } from '../../../core/schema/description.ts';
import { hasKind, misfitOf, nameOfType } from '../../../core/schema/value-types.ts';
import { isSubtype } from './subtypes.ts';
import { retentionText } from './text.ts';
import { RETENTION_MS } from '../../../core/schema/deleting.ts';

/** Which stored rows a difference concerns. */
export type Probe =
  | { readonly type: 'all' | 'trashed' }
  | { readonly type: 'filled' | 'empty' | 'invalid' | 'orphaned'; readonly field: FieldDescription }
  | { readonly type: 'duplicate'; readonly names: readonly string[] };

export interface Difference {
  /** Absent if it is about the collection. */
  readonly field?: string;
  readonly message: string;
  /** `with rows` is breaking if the probe finds rows, and otherwise not worth a word. `warning with rows` is then only a warning. */
  readonly harm: 'breaking' | 'warning' | 'with rows' | 'warning with rows';
  readonly probe?: Probe;
}

export const removalOf = ({ isClosed }: CollectionDescription): Difference => ({
  message: `The collection is removed, so its rows are hidden.${isClosed ? " Rules refuse an older app's writes to it." : ''}`,
  harm: isClosed ? 'breaking' : 'with rows',
  probe: { type: 'all' },
});

/** `before` is undefined if the collection is not published. It may have rows all the same. */
export function differencesOf(before: CollectionDescription | undefined, next: DescribedCollection): Difference[] {
  const after = next.description;
  return [
    ...next.fields.flatMap((field) => ofField(before, field)),
    ...after.uniques.flatMap((names) => ofUnique(before, after, names)),
    ...(before === undefined
      ? []
      : [...ofRemovedParts(before, after), ...ofRetention(before, after), ...ofOldTrash(before, after)]),
  ];
}

/** Two versions share a field if they read the same records. */
export const twinIn = (
  collection: CollectionDescription | undefined,
  { storedName, type }: FieldDescription,
): FieldDescription | undefined =>
  collection?.fields.find((each) => each.storedName === storedName && each.type === type);

/** `insert` stores defaults, so only an optional field is left out. */
const isAlwaysWritten = (field: FieldDescription | undefined): boolean =>
  field !== undefined &&
  (field.isRequired === true ||
    field.isAlwaysStored === true ||
    field.hasVaryingDefault === true ||
    field.defaultValue !== undefined);

/** Clearing a field that has a default stores that default. */
const storesNull = (field: FieldDescription): boolean => field.isClearable === true && !isAlwaysWritten(field);

function ofField(before: CollectionDescription | undefined, coded: DescribedField): Difference[] {
  const field = coded.description;
  const old = twinIn(before, field);
  const found = [
    ofRequirement(before !== undefined, old, field),
    ofRejectedSample(old, coded) ?? ofNarrowing(old, field),
    old && ofWidening(old, field),
    ofReference(old, field),
  ];
  return found.flatMap((each) => (each === undefined ? [] : [{ ...each, field: field.name }]));
}

function ofRequirement(
  hasOlderApp: boolean,
  old: FieldDescription | undefined,
  field: FieldDescription,
): Difference | undefined {
  if (old?.isRequired && !isAlwaysWritten(field))
    return { message: 'It becomes optional. An older app hides the rows that leave it empty.', harm: 'breaking' };
  if (!field.isRequired || old?.isRequired) return undefined;
  const isLeftOut = hasOlderApp && !isAlwaysWritten(old);
  const ofOlderApp = isLeftOut ? ", and an older app's inserts are refused or hidden" : '';
  return {
    message: `It is required. Rows without it are hidden${ofOlderApp}. Make it optional, or give it a default.`,
    harm: isLeftOut ? 'breaking' : 'with rows',
    probe: { type: 'empty', field },
  };
}

const SAMPLES = ['some text', '', 0, -1, 0.5, true, false];

/** No description shows what a new conversion or refinement rejects, so this tries some values that an older app may write. */
function ofRejectedSample(old: FieldDescription | undefined, coded: DescribedField): Difference | undefined {
  const field = coded.description;
  if (old === undefined || old.isPartial || old.accepts === 'any' || !isSubtype(old.accepts, field.accepts))
    return undefined;
  const samples = [...old.accepts.flatMap(({ choices = [] }) => choices), ...SAMPLES];
  const rejected = samples.find(
    (each) => misfitOf(old.accepts, each) === undefined && coded.toShown(each).issue !== undefined,
  );
  if (rejected === undefined) return undefined;
  const example = typeof rejected === 'string' ? JSON.stringify(rejected) : rejected;
  const message = `It rejects values that an older app may write, such as ${example}. They are not shown, and rules refuse them.`;
  return { message, harm: 'breaking', probe: { type: 'invalid', field } };
}

function ofNarrowing(old: FieldDescription | undefined, field: FieldDescription): Difference {
  const probe = { type: 'invalid', field } as const;
  const effect = field.isRequired ? 'hide their rows' : 'are not shown';
  if (old !== undefined && storesNull(old) && !field.isClearable && !hasKind(field.accepts, 'null')) {
    const ofRows = field.isRequired ? 'Rows in which it was cleared are hidden, and rules' : 'Rules';
    const message = `It is no longer clearable. ${ofRows} refuse an older app's write that clears it.`;
    return { message, harm: 'breaking', probe };
  }
  // The description of `field<string>()` has no type, so only the stored values tell what an older app writes.
  if (old === undefined || old.accepts === 'any' || isSubtype(old.accepts, field.accepts))
    return { message: `Stored values that its validator rejects ${effect}.`, harm: 'with rows', probe };
  const message = `It takes fewer values${typeChange(old, field)}. Other values ${effect}, and rules refuse them from an older app.`;
  return { message, harm: 'breaking', probe };
}

function ofWidening(old: FieldDescription, field: FieldDescription): Difference | undefined {
  const { accepts } = field;
  if (isSubtype(accepts, old.accepts)) return undefined;
  const hasNewKind = accepts !== 'any' && accepts.some(({ kind }) => kind !== 'null' && !hasKind(old.accepts, kind));
  const effect = old.isRequired ? 'hides the rows with such a value' : 'does not show such a value';
  return {
    message: `It takes new values${typeChange(old, field)}. An older app ${effect}.${hasNewKind ? ' Use converted().' : ''}`,
    harm: hasNewKind || (old.isRequired && accepts !== 'any') ? 'breaking' : 'warning',
  };
}

function typeChange(old: FieldDescription, field: FieldDescription): string {
  const [from, to] = [nameOfType(old.accepts), nameOfType(field.accepts)];
  return from === to ? '' : `: ${to}, instead of ${from}`;
}

function ofReference(old: FieldDescription | undefined, field: FieldDescription): Difference | undefined {
  if (field.reference === undefined) return undefined;
  const { collection, onDelete } = field.reference;
  if (old?.reference?.collection === collection && (old.reference.onDelete === onDelete || onDelete === 'clear'))
    return undefined;
  const isNewToOlderApp = old !== undefined && old.reference?.collection !== collection;
  const effect = onDelete === 'cascade' ? 'are hidden, and later deleted' : 'show it empty';
  return {
    message: `It refers to ${collection}. Rows whose parent is missing ${effect}.${isNewToOlderApp ? ' Rules refuse such a row from an older app.' : ''}`,
    harm: isNewToOlderApp ? 'breaking' : 'with rows',
    probe: { type: 'orphaned', field },
  };
}

function ofUnique(
  before: CollectionDescription | undefined,
  after: CollectionDescription,
  names: readonly string[],
): Difference[] {
  const fields = after.fields.filter(({ name }) => names.includes(name));
  const oldNames = fields.map((field) => twinIn(before, field)?.name);
  if (before?.uniques.some((group) => group.every((name) => oldNames.includes(name)))) return [];
  const isFilledByOlderApp = (field: FieldDescription): boolean =>
    twinIn(before, field) !== undefined || (field.defaultValue ?? '') !== '';
  const isRefusing = before !== undefined && fields.every(isFilledByOlderApp);
  const message = `It becomes unique. Rows that repeat a value become duplicates.${isRefusing ? ' Rules refuse such a row from an older app.' : ''}`;
  return [
    {
      field: names.join(' + '),
      message,
      harm: isRefusing ? 'breaking' : 'with rows',
      probe: { type: 'duplicate', names },
    },
  ];
}

function ofRetention(before: CollectionDescription, after: CollectionDescription): Difference[] {
  const [fromMs, toMs] = [before.trash?.retentionMs ?? RETENTION_MS, after.trash?.retentionMs ?? RETENTION_MS];
  if (toMs >= fromMs) return [];
  const message = `Its trash keeps rows for ${retentionText(toMs)}, instead of ${retentionText(fromMs)}. Members purge those that have been there longer.`;
  return [{ message, harm: 'warning' }];
}

/** The trash of 0.6.0 hides a row only while its collection has the option `trash`. */
function ofOldTrash(before: CollectionDescription, after: CollectionDescription): Difference[] {
  if ((before.trash === undefined) === (after.trash === undefined)) return [];
  const message =
    after.trash === undefined
      ? 'Its option trash is removed. The rows that 0.6.0 has put in the trash show again, with their children. Purge them first.'
      : 'It gets the option trash. The rows that 0.6.0 has put in an earlier trash are hidden again.';
  return [{ message, harm: 'warning with rows', probe: { type: 'trashed' } }];
}

function ofRemovedParts(before: CollectionDescription, after: CollectionDescription): Difference[] {
  const fields = before.fields.filter((field) => twinIn(after, field) === undefined);
  const keys = (['documents', 'files'] as const).flatMap((kind) =>
    before[kind].filter((name) => !after[kind].includes(name)),
  );
  const ofKey = (name: string): Difference => ({
    field: `/${name}`,
    message: `It is removed. ${before.isClosed ? "Rules refuse an older app's writes to it." : 'It is no longer deleted with its row.'}`,
    harm: before.isClosed ? 'breaking' : 'warning',
  });
  return [
    ...fields.map(
      (field): Difference => ({
        field: field.name,
        probe: { type: 'filled', field },
        ...ofRemovedField(before, after, field),
      }),
    ),
    ...keys.map(ofKey),
  ];
}

function ofRemovedField(
  before: CollectionDescription,
  after: CollectionDescription,
  old: FieldDescription,
): Difference {
  const added = after.fields.filter((field) => twinIn(before, field) === undefined);
  const successor = added.find(({ name, storedName }) => name === old.name || storedName === old.storedName);
  if (successor !== undefined) {
    const change = `It is stored as the ${successor.type} ${successor.storedName}, instead of the ${old.type} ${old.storedName}.`;
    return { message: `${change} Neither version shows the other's values.`, harm: 'breaking' };
  }
  const sentences = [
    'It is removed, so its values are not shown.',
    old.isRequired && 'An older app requires it, and hides new rows.',
    before.isStrict && "Strict rules refuse an older app's writes to it.",
    added.length > 0 && 'To rename it, use storedAs().',
  ];
  return {
    message: sentences.filter(Boolean).join(' '),
    harm: old.isRequired || before.isStrict ? 'breaking' : 'warning',
  };
}
