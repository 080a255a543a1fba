/** Describes a refused or withheld change to its user: what it was, why it was not saved, and how to get it back. */
import { keyPrefix, nameAt } from '../../../crdts/encoding/path.ts';
import { ID } from '../../../crdts/rows/row-layout.ts';
import { ORPHAN_DOCUMENT_REASON, ROW_DELETED } from '../../core/cluster/notices.ts';
import { areRestorable, deletionsHiding } from '../../core/schema/deleting.ts';
import { describe, type Unsaved, type UnsavedOwner, type UnsavedRow } from '../accounts/describe.ts';
import { explainRow, saveAgain } from '../accounts/explain.ts';
import type { RefusedAction } from '../accounts/refused.ts';
import { isDay } from '../binding/dates.ts';
import { localCollection } from '../collections/collection.ts';
import { partsOf } from '../collections/parts.ts';
import { isOrphanReason, ORPHAN_FILE_REASON } from '../collections/relations/relations.ts';
import type { Definition } from '../collections/schema/definition.ts';
import { recoveries } from '../documents/recovery.ts';
import { hubOf } from '../live/hub.ts';
import type { Place } from './places.ts';
import { fill, type NoticeTexts } from './texts.ts';

export interface Work extends Unsaved, Pick<RefusedAction, 'reason' | 'missingCount' | 'erased'> {
  readonly place: Place;
  readonly definitions: readonly Definition[];
  /** False if a member may have the work, so that writing it again could double it. */
  readonly isFinal: boolean;
  /** The same object for as long as the work is the same. */
  readonly version: object;
  readonly dismiss: () => Promise<unknown>;
}

export interface Description {
  readonly message: string;
  /** What the user entered, for reading and copying. It may be empty. */
  readonly text: string;
  readonly actions: readonly Action[];
}

export interface Action {
  readonly label: string;
  readonly run: () => unknown;
  /** It changes nothing, so the item stays as it is. */
  readonly isHarmless?: boolean;
}

/** A row of a collection that the page uses. */
interface Row {
  readonly definition: Definition;
  readonly id: string;
}

const NAME_CHARACTERS_MAX = 60;
/** Of a large batch, only these first rows are searched for a deleted one. */
const EXPLAINED_MAX = 20;
/** Work with these reasons is stored, and shows again with the restore of its row. */
const HIDDEN_BY_DELETE = [ROW_DELETED, ORPHAN_DOCUMENT_REASON, ORPHAN_FILE_REASON];

export function describeWork(work: Work, texts: NoticeTexts): Description {
  const { place, definitions, rows, documents, files, reason } = work;
  const explained = rows.slice(0, EXPLAINED_MAX).map((row) => explainRow(place, definitions, row, reason).get());
  const subjects = [
    ...explained.flatMap(({ row, cause }, at) =>
      [row, cause].flatMap((each) => (each ? { ...rows[at]!, ...each } : [])),
    ),
    ...[...documents, ...files].flatMap(({ owner }) => owner ?? []),
  ];
  const deleted = subjects.flatMap((each) => deletedRootOf(work, keyOf(each)) ?? []);
  const passages = documents.map(({ key, kind }) => (kind === 'edit' ? passagesOf(work, key) : []));
  const isIncomplete = work.missingCount > 0 || (documents.length > 0 && recoveries.size === 0);
  const [root] = deleted;
  const isItself =
    files.length === 0 && subjects.every((each) => keyOf(each) === `${root?.definition.name}/${root?.id}`);
  const sentences = [
    sentenceOf(work, texts),
    root === undefined ? reason : fill(isItself ? texts.deleted : texts.parentDeleted, { name: nameOf(place, root) }),
    ...(isIncomplete ? [texts.incomplete] : []),
  ];

  const isStored = HIDDEN_BY_DELETE.includes(reason) || isOrphanReason(reason);
  const canRetry =
    work.isFinal &&
    !isIncomplete &&
    (work.erased !== undefined || !isStored) &&
    files.length + work.writes.length === 0 &&
    explained.every(({ canSaveAgain }) => canSaveAgain) &&
    documents.every(({ kind, owner }) => kind === 'edit' && (owner === undefined || isShown(work, owner)));
  const actions = [
    ...(deleted.length > 0 ? [{ label: texts.restore, run: () => restore(place, deleted) }] : []),
    ...(deleted.length === 0 && canRetry ? [{ label: texts.retry, run: () => retry(work) }] : []),
    ...files.flatMap(({ key, name, file }) =>
      file === undefined ? [] : downloadOf(place, key, file, `${texts.download}${files.length > 1 ? ` ${name}` : ''}`),
    ),
  ];
  return { message: sentences.join(' '), text: [...enteredIn(work), ...passages.flat()].join('\n'), actions };
}

function sentenceOf(work: Work, texts: NoticeTexts): string {
  const { rows, documents, files, writes } = work;
  const keys = new Set([
    ...rows.map(keyOf),
    ...[...documents, ...files].map(({ key, owner }) => (owner === undefined ? key : keyOf(owner))),
    ...writes.map(({ key }) => key),
  ]);
  const [key = ''] = keys;
  const [row, [change], [file]] = [rowAt(work, key), rows, files];
  const name = row === undefined ? key : nameOf(work.place, row, change?.values);
  if (keys.size > 1) return fill(texts.several, { name, count: keys.size - 1 });
  if (change === undefined && file?.name !== undefined) return fill(texts.file, { name: file.name });
  const kind = change?.kind === 'purge' ? 'delete' : change?.kind;
  return fill(kind === 'insert' || kind === 'delete' ? texts[kind] : texts.update, { name });
}

/** Returns the entered values, one in each line. A text that stands alone has no label, so that it can be pasted as it is. */
function enteredIn(work: Work): string[] {
  const ofRows = work.rows.flatMap((row) => {
    const { columns } = rowAt(work, keyOf(row))!.definition;
    const isBlank = (value: unknown): boolean => row.kind === 'insert' && !value && value !== 0;
    return Object.entries(row.values).filter(
      ([name, value]) => columns.get(name)?.reference === undefined && !isBlank(value),
    );
  });
  const ofOthers = work.writes
    .filter(({ fields: [field = ''], value }) => value !== undefined && field !== ID && !field.startsWith('~'))
    .map(({ key, fields, element, value }) => [fields.join('.') || key, element ?? value] as const);
  const all = [...ofRows, ...ofOthers];
  return all.map(([name, value]) =>
    all.length === 1 && typeof value === 'string' ? value : `${name}: ${textOf(value)}`,
  );
}

function textOf(value: unknown): string {
  if (value === undefined || value === null) return '–';
  if (value instanceof Date)
    return isDay(value) ? value.toLocaleDateString(undefined, { timeZone: 'UTC' }) : value.toLocaleString();
  if (value instanceof Uint8Array) return '…';
  if (Array.isArray(value)) return value.map(textOf).join(', ');
  if (typeof value !== 'object') return String(value as string | number | bigint | boolean);
  return Array.from(Object.entries(value), ([name, part]) => `${name} ${textOf(part)}`).join(', ');
}

/** Decoding a document is too slow for each refresh. */
const knownPassages = new WeakMap<object, Map<string, string[]>>();

function passagesOf({ place, version }: Work, key: string): string[] {
  if (recoveries.size === 0) return [];
  const known = knownPassages.get(version) ?? new Map<string, string[]>();
  knownPassages.set(version, known);
  if (!known.has(key))
    known.set(
      key,
      [...recoveries].flatMap(({ passages }) => passages(place, key)),
    );
  return known.get(key)!;
}

// ---------------------------------------------------------------- rows

const keyOf = ({ prefix, collection, id }: Omit<UnsavedOwner, 'name'>): string => `${prefix}${collection}/${id}`;

function rowAt({ definitions }: Work, key: string): Row | undefined {
  const [row] = describe([{ key, fields: [ID], type: 'register', value: '' }], { definitions, areas: [] }).rows;
  const definition = definitions.find(({ name }) => name === row?.collection);
  return row && definition && { definition: row.prefix === '' ? definition : definition.under(row.prefix), id: row.id };
}

function isShown(work: Work, owner: UnsavedOwner): boolean {
  const row = rowAt(work, keyOf(owner));
  return row !== undefined && localCollection(work.place, row.definition).get(row.id) !== undefined;
}

/** Returns the row whose restore brings back that of `key`, which may have gone with its parent. */
function deletedRootOf(work: Work, key: string, seen = new Set<string>()): Row | undefined {
  const deletions = deletionsHiding(hubOf(work.place).source, keyPrefix(key));
  if (areRestorable(deletions)) return rowAt(work, key);
  const parent = deletions.find((each) => each.parent !== undefined)?.parent;
  return parent === undefined || seen.has(key) ? undefined : deletedRootOf(work, nameAt(parent, 0), seen.add(key));
}

/** Returns the row's `title` field. Without that option, or an entered value, its first text serves. */
export function titleOf(
  place: Place,
  definition: Definition,
  id: string,
  entered: UnsavedRow['values'] = {},
): string | undefined {
  const { titles, table } = partsOf(hubOf(place), definition);
  const names = [...definition.columns.values()].flatMap(({ name, reference }) => (reference ? [] : name));
  const fields =
    definition.title === undefined
      ? [...['title', 'name'].filter((name) => names.includes(name)), ...names]
      : [definition.title];
  const stored: UnsavedRow['values'] = (table.canHave(id) && table.lend(id)?.row) || {};
  const candidates = [titles.of(id), ...fields.flatMap((name) => [stored[name], entered[name]])];
  const title = candidates.find((each): each is string => typeof each === 'string' && each.trim() !== '');
  const characters = Array.from(title?.slice(0, 2 * NAME_CHARACTERS_MAX + 1) ?? '');
  return characters.length > NAME_CHARACTERS_MAX ? `${characters.slice(0, NAME_CHARACTERS_MAX - 1).join('')}…` : title;
}

const nameOf = (place: Place, { definition, id }: Row, entered?: UnsavedRow['values']): string =>
  titleOf(place, definition, id, entered) ?? definition.name;

// ---------------------------------------------------------------- actions

/** The store then removes the work that the delete had hidden. Work that a rule has refused stays, and can be tried again. */
async function restore(place: Place, rows: readonly Row[]): Promise<void> {
  for (const { definition, id } of rows) await localCollection(place, definition).restore(id);
}

async function retry({ place, definitions, rows, documents, erased, dismiss }: Work): Promise<void> {
  const saveRows = (): unknown[] => rows.map((row) => saveAgain(place, definitions, row));
  // Rules have judged the rows as one batch. Erased rows return in batches of their own.
  await (rows.length > 1 && erased === undefined ? place.batch(() => void saveRows()) : Promise.all(saveRows()));
  const areWritten = documents.map(({ key }) => [...recoveries].some(({ resubmit }) => resubmit(place, key)));
  await place.flush();
  if (areWritten.every(Boolean)) await dismiss();
}

export const downloadOf = (place: Place, key: string, file: string, label: string): Action => ({
  label,
  isHarmless: true,
  async run() {
    const contents = await (await import('../files/files.ts')).filesOf(place).get(key, { file });
    if (contents === undefined) return;
    // With its own type, a browser might open the file as a page of this origin.
    const href = URL.createObjectURL(new Blob([contents], { type: 'application/octet-stream' }));
    Object.assign(document.createElement('a'), { href, download: contents.name }).click();
    setTimeout(() => URL.revokeObjectURL(href), 60_000);
  },
});
