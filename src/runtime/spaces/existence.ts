/**
 * Finds out whether a space has data or was deleted, without loading it.
 *
 * It reads the *directory*, in which a member has one *row* for each space that it stores or knows to be deleted
 * (docs/internals/SPACES.md).
 */
import { hasCode } from '../../../crdts/errors/error.ts';
import type { QuorumRows } from '../../core/spaces/quorum-reads.ts';
import type { MemberSpaces } from './member-spaces.ts';

/** A caller waits for this long when too few holders answer. */
const TIMEOUT_MS = 500;

/** Whether this member has the space's deletion row. */
export const isDeletedHere = ({ running }: MemberSpaces, name: string): boolean =>
  !running.isStopped && running.driver?.machine.rowOf(name)?.isDeleted === true;

/** Asks the holders, unless this member is one. It is `absent` also if too few answer. Throws like `whenOn`, or `InvalidSpace`. */
export async function existenceOf(spaces: MemberSpaces, name: string): Promise<'present' | 'absent' | 'deleted'> {
  const { running } = spaces;
  const driver = await running.whenOn({ timeoutMs: TIMEOUT_MS });
  const { slot } = spaces.where(name);
  if (isDeletedHere(spaces, name)) return 'deleted';
  if (driver.machine.isServing(name)) return spaces.has(name) ? 'present' : 'absent';
  try {
    // `readRows` returns the rows after a name, in byte order. Starting from the name without its last character, the
    // first result page nearly always has the row.
    let after: string | null = Array.from(name).slice(0, -1).join('');
    while (after !== null && Buffer.compare(Buffer.from(after), Buffer.from(name)) < 0) {
      const from: string = after;
      const page: QuorumRows = await running.ask(driver, (machine, at, done) =>
        machine.readRows(slot, from, TIMEOUT_MS, at, done),
      );
      const row = page.rows.find((each) => each.name === name);
      if (row !== undefined) return row.isDeleted ? 'deleted' : 'present';
      after = page.next;
    }
  } catch (error) {
    if (!hasCode(error, ['QuorumNotReached', 'Overloaded'])) throw error;
  }
  return 'absent';
}
