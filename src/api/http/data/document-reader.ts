/**
 * Renders Yjs and Automerge documents as text or as a value. A node stores and replicates documents without their
 * library. If the library is not installed, only the size and the time of the last change are reported.
 */
import type * as Automerge from '@automerge/automerge';
import { documentKinds, DocumentLog } from '../../../../crdts/documents/document-log.ts';
import type { Place } from '../../../../crdts/handles/handles.ts';
import type { Value } from '../../../../crdts/encoding/value.ts';
import { importUnbundled } from '../../../platform/system/modules.ts';
import { applyPending } from '../../../platform/system/yjs-pending.ts';

export interface LegibleDocument {
  /** The library that created it: `yjs`, `automerge` or another. */
  readonly kind: string;
  /** The stored size. `chunks` is the number of stored pieces. */
  readonly bytes: number;
  readonly chunks: number;
  /** Wall-clock time of the last change. */
  readonly changedMs: number;
  /** Present if the document contains only one text. */
  readonly text?: string;
  /** The contents by name. Absent if the library is not installed or cannot read the document. */
  readonly value?: Value;
}

/** Returns the documents at a place, one per kind. */
export async function documentsAt(place: Place<unknown>): Promise<LegibleDocument[]> {
  const documents: LegibleDocument[] = [];
  for (const kind of documentKinds(place)) {
    const chunks = [...new DocumentLog(place, kind).chunks()];
    if (chunks.length === 0) continue;
    const contents = chunks.map(({ bytes }) => bytes);
    documents.push({
      kind,
      bytes: contents.reduce((sum, { length }) => sum + length, 0),
      chunks: chunks.length,
      changedMs: Math.max(...chunks.map(({ timeMs }) => timeMs)),
      ...(await readAs(kind, contents)),
    });
  }
  return documents;
}

async function readAs(kind: string, chunks: readonly Uint8Array[]): Promise<Pick<LegibleDocument, 'text' | 'value'>> {
  try {
    if (kind === 'yjs') return await readYjs(chunks);
    if (kind === 'automerge') return await readAutomerge(chunks);
  } catch {
    // The library is not installed, or the document was written by a newer version of it.
  }
  return {};
}

async function readYjs(chunks: readonly Uint8Array[]): Promise<Pick<LegibleDocument, 'text' | 'value'>> {
  const yjs = await import(/* webpackIgnore: true */ 'yjs').catch(() => null);
  if (yjs === null) return {};
  const { AbstractType, Doc, applyUpdate, applyUpdateV2 } = yjs;
  /** A subdocument is stored separately, so only its id is shown. */
  const plain = (value: unknown): Value => {
    if (value instanceof Doc) return { subdocument: value.guid };
    if (Array.isArray(value)) return value.map(plain);
    if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return (value ?? null) as Value;
    return Object.fromEntries(Object.entries(value).map(([name, each]) => [name, plain(each)]));
  };
  const doc = new Doc();
  for (const chunk of chunks) applyUpdate(doc, chunk);
  applyPending({ applyUpdateV2 }, doc);
  const value: Record<string, Value> = {};
  for (const [name, type] of doc.share) {
    const items = itemsOf(type);
    // Only the application knows the type of a root value, so infer it from the contents.
    if (
      items.some(
        ({ content }) =>
          'type' in content && content.type instanceof AbstractType && 'nodeName' in (content.type as object),
      )
    )
      value[name] = doc.getXmlFragment(name).toJSON();
    else if (items.some(({ content }) => 'str' in content)) value[name] = doc.getText(name).toJSON();
    else value[name] = plain((type._map.size > 0 ? doc.getMap(name) : doc.getArray(name)).toJSON());
  }
  doc.destroy();
  const [first, ...others] = Object.values(value);
  return { value, ...(typeof first === 'string' && others.length === 0 && { text: first }) };
}

interface Item {
  readonly content: object & { readonly type?: unknown };
  readonly right: Item | null;
}

function itemsOf({ _start }: { readonly _start: unknown }): Item[] {
  const items: Item[] = [];
  for (let item = _start as Item | null; item !== null; item = item.right) items.push(item);
  return items;
}

async function readAutomerge(chunks: readonly Uint8Array[]): Promise<Pick<LegibleDocument, 'text' | 'value'>> {
  const { init, loadIncremental, toJS } = await importUnbundled<typeof Automerge>('@automerge/automerge');
  let doc = init<Record<string, unknown>>();
  for (const chunk of chunks) doc = loadIncremental(doc, chunk);
  return { value: toJS(doc) as Value };
}
