/**
 * Decides whether a backup may take the place of an earlier one.
 *
 * It may if it has seen every event of each space in which the earlier one has data. Whatever it lacks of that data was
 * then deleted or overwritten. Node ids and times cannot tell this: a restored node has a new id and all the history,
 * and one that has started on an empty disk takes the newest backups.
 */
import { Clock } from '../../../crdts/causality/clock.ts';
import { fromByteString, Reader, toByteString, Writer } from '../../../crdts/encoding/bytes.ts';
import { SYSTEM } from '../../../crdts/encoding/path.ts';
import { type BackupHeader, type BackupPiece, readBackup } from './format.ts';
import { chunksOf, headerIn } from './reading.ts';

/** One space of a backup. */
interface Section {
  /** '' for the default space. */
  readonly name: string;
  /** Null if the space is deleted. */
  readonly clock: Clock | null;
  hasData: boolean;
}

/** Whether `earlier` has data that `later` has never seen, or does not hold. Throws `FileUnreadable`, and like `readBackup`. */
export async function lacksDataOf(later: string, earlier: string): Promise<boolean> {
  const [now, before] = [await headerIn(later), await headerIn(earlier)];
  const isComparable = holdsAsMuch(now, before);
  if (isComparable && (now.spaces ?? before.spaces) === undefined && now.clock.contains(before.clock)) return false;
  // Encoded, because a member may have a million spaces.
  const clocks = new Map<string, string | null>();
  const writer = new Writer();
  for await (const { name, clock } of isComparable ? sectionsIn(later) : []) {
    clock?.write(writer.reset());
    clocks.set(name, clock && toByteString(writer.finish()));
  }
  // An incremental backup leaves out the spaces that have not changed.
  const isAbsentKnown = isComparable && now.since !== null && now.node === before.node;
  for await (const { name, clock, hasData } of sectionsIn(earlier)) {
    const seen = clocks.get(name);
    if (!hasData || clock === null || seen === null) continue;
    if (seen === undefined ? !isAbsentKnown : !Clock.read(new Reader(fromByteString(seen))).contains(clock))
      return true;
  }
  return false;
}

/** Whether a backup has no data. Throws like `lacksDataOf`. */
export async function isEmptyBackup(file: string): Promise<boolean> {
  for await (const piece of readBackup(chunksOf(file), file)) if (isData(piece)) return false;
  return true;
}

/** The clocks of an incremental backup and of a leaf also have events whose data is elsewhere. */
function holdsAsMuch(now: BackupHeader, before: BackupHeader): boolean {
  if (now.since !== null && before.since === null) return false;
  if (now.role === 'member') return true;
  return before.role === 'leaf' && JSON.stringify(now.interests) === JSON.stringify(before.interests);
}

async function* sectionsIn(file: string): AsyncGenerator<Section> {
  let section: Section | undefined;
  for await (const piece of readBackup(chunksOf(file), file)) {
    if (piece.type === 'header') {
      const { role, spaces, clock } = piece.header;
      // A leaf stores its one space where other stores have the default space.
      section = { name: role === 'leaf' ? (spaces?.name ?? '') : '', clock, hasData: false };
    } else if (piece.type === 'space') {
      if (section !== undefined) yield section;
      section = { name: piece.name, clock: piece.clocks?.clock ?? null, hasData: false };
    }
    if (section !== undefined) section.hasData ||= isData(piece);
  }
  if (section !== undefined) yield section;
}

/** Whether the piece has keys of users, or the state of agreement. */
export const isData = (piece: BackupPiece): boolean =>
  (piece.type === 'header' && piece.header.agreement !== undefined) ||
  (piece.type === 'records' && piece.records.some(({ path }) => path[0] !== SYSTEM));
