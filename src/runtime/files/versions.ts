/**
 * The concurrent files under one key, and the edit that adds another.
 *
 * A member writes each description, so the register's own causality says only what the member has seen. An upload
 * therefore names the files that its device had seen. It replaces those, and the others stay as concurrent values.
 *
 *     the key has A      Ann, offline: put B, replaces A      Bob: put C, replaces A      Ann connects: C and B
 *
 * A *description* is the register value that stands for a file (src/core/protocol/files.ts).
 */
import type { Edit } from '../../../crdts/engine/engine.ts';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { type Entry, liveEntries } from '../../../crdts/records/record.ts';
import { justBefore } from '../../../crdts/causality/timestamp.ts';
import { encodeValue, registerConflicts } from '../../../crdts/types/register.ts';
import { descriptionsAmong, type FileDescription, type Succession, VERSIONS_MAX } from '../../core/protocol/files.ts';
import { descriptionPath, fileIn } from './records.ts';

/** The files that a register describes, the winner first. */
export const versionsIn = (entries: readonly Entry[], nowMs = Date.now()): FileDescription[] =>
  descriptionsAmong(registerConflicts(entries, nowMs));

/** `entries` are those of the key, in this turn. Throws `WriteRefused` if it has too many files. */
export function addVersion(
  key: string,
  entries: readonly Entry[],
  description: FileDescription,
  { replaces, isLoser = false }: Succession,
  expires = 0,
): Edit {
  const nowMs = Date.now();
  const keptOf = (seen: readonly Entry[]): Entry[] =>
    liveEntries(seen, nowMs).filter((entry) => {
      const file = fileIn(entry);
      if (file === undefined) return isLoser;
      return file !== description.file && replaces !== undefined && !replaces.includes(file);
    });
  const kept = keptOf(entries);
  if (kept.length >= VERSIONS_MAX) {
    const reason = `The key has ${VERSIONS_MAX} concurrent files. Resolve them first.`;
    throw new HearsayError('WriteRefused', reason, { key, reason });
  }
  const body = encodeValue(description);
  return {
    path: descriptionPath(key),
    // Writing the winner again instead would bring it back after a concurrent delete.
    ...(isLoser && kept.length > 0 && { time: justBefore(Math.max(...kept.map(({ time }) => time), 2)) }),
    decide: (seen) => ({ keep: keptOf(seen), kind: 'live', body, expires }),
  };
}
