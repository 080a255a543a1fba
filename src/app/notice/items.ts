/**
 * Lists the unsaved work of a space that the app does not show itself. An item is described only when it is shown, because
 * there may be thousands.
 */
import { addToGroup } from '../../../crdts/ordered/groups.ts';
import type { OutboxEntry } from '../../api/access/features.ts';
import { describeWithheld, type WithheldWrite, withheldWrites } from '../accounts/withheld.ts';
import { refusedActions } from '../accounts/refused.ts';
import { localCollection } from '../collections/collection.ts';
import { collectionsInUse } from '../collections/in-use.ts';
import { appInputOf } from '../collections/schema/conversion.ts';
import type { Definition } from '../collections/schema/definition.ts';
import { isWithheld } from '../files/withheld.ts';
import { attentionOf } from '../live/attention.ts';
import { sourceOf } from '../live/source.ts';
import type { LostTexts } from './lost-texts.ts';
import type { Place } from './places.ts';
import { fill, type NoticeTexts } from './texts.ts';
import { type Description, describeWork, downloadOf, titleOf } from './work.ts';

export interface Item {
  /** Unique in its space. It stays the same while the user goes on typing in a refused document. */
  readonly id: string;
  readonly describe: () => Description;
  readonly dismiss: () => Promise<unknown>;
}

/** A closed or lost space uses no collection, so those of the page's other spaces count too. */
function definitionsFor(place: Place): Definition[] {
  const isOwn = ([hub]: readonly [{ source: unknown }, unknown]): number => Number(hub.source === sourceOf(place));
  const ownLast = [...collectionsInUse].sort((a, b) => isOwn(a) - isOwn(b));
  return [...new Map(ownLast.flatMap(([, definitions]) => [...definitions])).values()];
}

export function refusedItems(place: Place, texts: NoticeTexts): Item[] {
  if (attentionOf(sourceOf(place)).isShownByApp('refused')) return [];
  const definitions = definitionsFor(place);
  const list = refusedActions(place, definitions);
  return list.get().map((action) => {
    const { rows, files, writes, documents } = action;
    const isEdit = rows.length + files.length + writes.length === 0 && documents[0]?.kind === 'edit';
    const dismiss = (): Promise<void> => list.dismiss(action.id);
    return {
      id: `refused ${isEdit && documents.length === 1 ? documents[0]!.key : action.id}`,
      describe: () => describeWork({ ...action, place, definitions, isFinal: true, version: action, dismiss }, texts),
      dismiss,
    };
  });
}

/** One for each key. */
export function withheldItems(place: Place, texts: NoticeTexts): Item[] {
  if (attentionOf(sourceOf(place)).isShownByApp('withheld')) return [];
  const list = withheldWrites(place);
  const byKey = new Map<string, WithheldWrite[]>();
  const all = list.get();
  for (const write of all) addToGroup(byKey, write.key, write);
  return Array.from(byKey, ([key, writes]) => {
    const dismiss = (): Promise<unknown> => Promise.all(writes.map(({ id }) => list.dismiss(id)));
    const describe = (): Description => {
      const definitions = definitionsFor(place);
      // A member may have the earlier additions of a sum.
      const isFinal = writes.every((write) => write.isFinal && !write.isSum);
      const facts = { reason: texts.withheld, missingCount: 0, isFinal, version: all };
      return describeWork({ ...describeWithheld(writes, definitions), ...facts, place, definitions, dismiss }, texts);
    };
    return { id: `withheld ${key}`, describe, dismiss };
  });
}

/** The page goes on trying to upload these, so there is no action for that. */
export function fileItems(place: Place, uploads: readonly OutboxEntry[], texts: NoticeTexts): Item[] {
  if (uploads.length === 0) return [];
  const isLost = (place.status().local?.state ?? 'held') !== 'held';
  const { listedFiles } = attentionOf(sourceOf(place));
  return uploads
    .filter((upload) => isWithheld(upload, isLost) && !listedFiles.has(upload.description.file))
    .map(({ key, description: { file, name }, error }) => ({
      id: `file ${file}`,
      describe: () => ({
        message: `${fill(texts.file, { name })} ${isLost || error?.code === 'NotPermitted' ? texts.withheld : error?.message}`,
        text: '',
        actions: [downloadOf(place, key, file, texts.download)],
      }),
      dismiss: async () => (await import('../files/files.ts')).filesOf(place).dismiss(key),
    }));
}

export function lostItems(lost: LostTexts, texts: NoticeTexts): Item[] {
  lost.tidy();
  const place = lost.hub.source.store as Place;
  return lost.all.map((item) => {
    const describe = (): Description => {
      const field = lost.fieldOf(item);
      const message = fill(texts.replaced, {
        name: (field && (titleOf(place, field.definition, field.id) ?? field.definition.name)) ?? item.key,
      });
      const rows = field && localCollection(place, field.definition);
      if (field === undefined || rows?.get(field.id) === undefined) return { message, text: item.text, actions: [] };
      const run = async (): Promise<void> => {
        await rows.resolve(field.id, { [field.column.name]: appInputOf(field.column, item.text) });
        await lost.dismiss(item);
      };
      return { message, text: item.text, actions: [{ label: texts.useMine, run }] };
    };
    return { id: `lost ${item.name}`, describe, dismiss: () => lost.dismiss(item) };
  });
}
