/**
 * A stand-in for Yjs and Automerge documents in simulations. Each change to a document is just a number, and each
 * stored chunk of the document is a list of such numbers.
 */
import { Reader, Writer } from '../../../crdts/encoding/bytes.ts';
import { Handles, type Host } from '../../../crdts/handles/handles.ts';
import type { Positions } from '../../../crdts/lists/positions.ts';
import type { Edit } from '../../../crdts/records/records.ts';
import { DocumentLog } from '../../../crdts/documents/document-log.ts';

const KIND = 'numbers';

export const logOf = <W>(host: Host<W>, key: string): DocumentLog<W> =>
  new DocumentLog(new Handles(host).key(key), KIND);

/** Returns a host whose `write` returns the edits instead of applying them. */
const asEdits = (host: Host<unknown>): Host<readonly Edit[]> => ({
  entries: (path) => host.entries(path),
  scan: (start, end, reverse) => host.scan(start, end, reverse),
  nowMs: () => host.nowMs(),
  positions: host.positions as Positions,
  write: (edits) => edits,
});

function bytesOf(changes: Iterable<number>): Uint8Array {
  const writer = new Writer();
  for (const change of changes) writer.varint(change);
  return writer.finish();
}

export function* changesIn(bytes: Uint8Array): Generator<number> {
  for (const reader = new Reader(bytes); !reader.done; ) yield reader.varint();
}

export const changeEdits = (host: Host<unknown>, key: string, change: number): readonly Edit[] =>
  logOf(asEdits(host), key).append(bytesOf([change]));

/** Returns the edits that replace all chunks with one. */
export function compactEdits(host: Host<unknown>, key: string): readonly Edit[] {
  const log = logOf(asEdits(host), key);
  const chunks = [...log.chunks()];
  const changes = new Set(chunks.flatMap(({ bytes }) => [...changesIn(bytes)]));
  return chunks.length < 2 ? [] : log.replace(chunks, bytesOf(changes));
}
