/**
 * Restores a Yjs or Automerge document that a batch has deleted, and deletes it again for a redo.
 *
 * Edits inside a document belong to its editor's own undo. Only the delete of a whole document is part of a step. The
 * restore writes the same chunks again. Their changes carry the library's own ids, so two concurrent restores give one
 * text, and an open editor applies nothing twice.
 *
 * A document is restored whole or not at all, and never into one that has other content: the library would merge the two.
 */
import { toByteString } from '../../../crdts/encoding/bytes.ts';
import { documentOf, isMarker } from '../../../crdts/documents/chunk-path.ts';
import type { Host } from '../../../crdts/handles/handles.ts';
import { endOfPrefix, type Path } from '../../../crdts/encoding/path.ts';
import { addToGroup } from '../../../crdts/ordered/groups.ts';
import { type Entry, ofKind } from '../../../crdts/records/record.ts';
import type { Edit } from '../../../crdts/records/records.ts';
import { replaceChunks } from '../../../crdts/types/chunks.ts';
import { removeRecord } from '../../../crdts/types/register.ts';

type Records = Pick<Host<unknown>, 'scan'>;

/** A chunk or a marker. */
interface Part {
  readonly path: Path;
  readonly entry: Entry;
}

export interface DeletedDocument {
  /** The prefix of its paths. */
  readonly start: Path;
  readonly parts: readonly Part[];
}

/** Call straight after a batch. `before` has the records that it touched, as they were before it. */
export function documentsDeletedBy(before: ReadonlyMap<Path, readonly Entry[]>, records: Records): DeletedDocument[] {
  const touched = new Map<Path, Part[]>();
  for (const [path, entries] of before) {
    const start = documentOf(path);
    if (start === null) continue;
    for (const entry of ofKind(entries, 'live')) addToGroup(touched, start, { path, entry });
  }
  // A compaction removes chunks too, but always leaves one.
  return Array.from(touched, ([start, parts]) => ({ start, parts })).filter(
    ({ start, parts }) => parts.some(({ path }) => !isMarker(start, path)) && isEmpty(records, start),
  );
}

/**
 * Returns the edits that restore the document: none if it is back already, and null if somebody has begun it again.
 * Chunks that are listed as unsaved stay out. If one is refused later, so are these edits.
 */
export function restoreDocument(
  document: DeletedDocument,
  records: Records,
  isListedAsUnsaved: (entry: Entry) => boolean,
): Edit[] | null {
  const { start } = document;
  const parts = document.parts.filter(({ entry }) => !isListedAsUnsaved(entry));
  const present = [...partsAt(records, start)];
  if (present.some(({ path }) => !isMarker(start, path))) return hasChunks(start, present, parts) ? [] : null;
  // Concurrent restores leave each chunk twice.
  const distinct = new Map(parts.map((part) => [part.path + bytesOf(part), part]));
  return Array.from(distinct.values(), ({ path, entry: { actor, n, body } }) => ({
    ...replaceChunks(path, new Set(), body),
    dependsOn: [{ actor, n }],
  }));
}

/** Returns the edits that delete a restored document, or null if somebody has written in it since. */
export function deleteDocumentAgain({ start, parts }: DeletedDocument, records: Records): Edit[] | null {
  const present = [...partsAt(records, start)];
  return hasChunks(start, parts, present) ? Array.from(new Set(present.map(({ path }) => path)), removeRecord) : null;
}

function* partsAt(records: Records, start: Path): Generator<Part> {
  for (const [path, entries] of records.scan(start, endOfPrefix(start)))
    for (const entry of ofKind(entries, 'live')) yield { path, entry };
}

const bytesOf = ({ entry }: Part): string => toByteString(entry.body);

function hasChunks(start: Path, all: readonly Part[], some: readonly Part[]): boolean {
  const known = new Set(all.map(bytesOf));
  return some.every((part) => isMarker(start, part.path) || known.has(bytesOf(part)));
}

function isEmpty(records: Records, start: Path): boolean {
  const [first] = partsAt(records, start);
  return first === undefined;
}
