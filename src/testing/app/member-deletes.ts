/**
 * Law 5 for what members write by themselves: the steps of the purger (src/core/replica/trash/purger.ts). They
 * bypass the store's handles, so the ledger is told of them here.
 *
 * laws.ts lists the laws, and ledger.ts explains the ledger with its `Batch` and `Write`.
 */
import type { Mark } from '../../../crdts/deletes/mark.ts';
import { isMarkPath, MARK_SUFFIX } from '../../../crdts/deletes/mark-path.ts';
import { keyPrefixOf, nameAt, type Path } from '../../../crdts/encoding/path.ts';
import type { Engine } from '../../../crdts/engine/engine.ts';
import { type Entry, except, ofKind } from '../../../crdts/records/record.ts';
import type { RoleParts } from '../../core/replica/role.ts';
import { DELETES_OF_AN_ID_MAX, GRACE_MS, type Purger } from '../../core/replica/trash/purger.ts';
import { violation } from './laws.ts';
import type { Version } from './options.ts';
import { deletionsAt, isListed, isSameDeletion, marksIn, type Read } from './stored-marks.ts';
import { rowAt } from './stored-rows.ts';
import type { TestedSpace } from './tested-space.ts';
import { nameOf } from './values.ts';
import type { Marking } from './batch.ts';

export interface PurgeParts {
  readonly member: string;
  readonly space: TestedSpace;
  readonly version: Version;
  /** The purger would catch an error that is thrown inside its work. */
  readonly fail: (error: unknown) => void;
}

/** Records and checks each write of a member's purger. It changes none. */
export function watchPurger(purger: Purger, { core: { engine }, writing }: RoleParts, parts: PurgeParts): void {
  const { ledger, results, where } = parts.space;
  let depth = 0;
  const during =
    (work: (limit?: number) => void) =>
    (limit?: number): void => {
      depth++;
      try {
        work(limit);
      } finally {
        depth--;
      }
    };
  purger.step = during(purger.step.bind(purger));
  purger.visitChanged = during(purger.visitChanged.bind(purger));
  const makeRoom = purger.makeRoom.bind(purger);
  purger.makeRoom = (prefixes, isEnough) => {
    parts.space.forcedPrefixes.push(...prefixes);
    return makeRoom(prefixes, isEnough);
  };
  const apply = writing.applyWhole.bind(writing);
  writing.applyWhole = (edits, before) => {
    if (depth === 0) return apply(edits, before);
    const stored = new Map(edits.map(({ path }) => [path, engine.read(path).entries]));
    const after: Read = (path) => engine.read(path).entries;
    let dots: ReturnType<typeof apply> = [];
    const write = (): void => void (dots = apply(edits, before));
    const batch = ledger.record(engine, `the purge of ${parts.member}${where}`, [...stored.keys()], write, true);
    if (batch !== undefined) results.writtenOnMember(batch, 'purges by members');
    for (const path of stored.keys()) {
      const breach = breachAt(path, (each) => stored.get(each) ?? after(each), after(path), parts);
      if (breach !== undefined) parts.fail(violation(5, `The purge of ${parts.member}${where} ${breach}.`));
    }
    return dots;
  };
}

/** Members erase only what a due delete covers, and remove no other mark while it hides something. */
function breachAt(path: Path, before: Read, after: readonly Entry[], parts: PurgeParts): string | undefined {
  const key = keyPrefixOf(path);
  const deletions = deletionsAt(before, key);
  const due = deletions.filter(([mark]) => isDue(mark, key, parts));
  if (!isMarkPath(path)) {
    const isEarly = ofKind(except(before(path), after), 'live').some((entry) => !isListed(due.flat(), entry));
    return isEarly ? `erases ${nameOf(path)}, which no purged or expired delete covers` : undefined;
  }
  const added = marksIn(except(after, before(path)));
  if (added.some((mark) => mark.kind === 'closure' && Date.now() < retentionEndOf(mark, parts)))
    return `closes ${nameAt(key, 0)}, but its retention is not over`;
  const isEnded = (mark: Mark): boolean =>
    added.some((each) => each.kind === 'erasing' && isSameDeletion(each, mark)) ||
    !marksIn(after).some((each) => isSameDeletion(each, mark));
  const ended = deletions
    .filter((each) => !due.includes(each))
    .some(([mark]) => isEnded(mark) && hasParent(before, mark));
  return ended ? `ends a delete of ${nameAt(key, 0)} that is neither purged nor expired` : undefined;
}

/** Also true for a root. */
const hasParent = (read: Read, { id, parent }: Mark): boolean =>
  parent === undefined || deletionsAt(read, parent).some(([each]) => each.id === id);

/** Returns the marks of the delete's root that members have stored. */
const rootsOf = ({ id }: Mark, { space }: PurgeParts): Marking[] =>
  space.ledger.markings.filter((each) => each.id === id && each.parent === undefined && each.write.isStored);

const storedMsOf = ({ write }: Marking): number => write.batch.resultMs ?? 0;

function retentionEndOf(mark: Mark, parts: PurgeParts): number {
  const [root] = rootsOf(mark, parts);
  if (root === undefined) return 0;
  // A member that knows the collection prefers its retention to the device's.
  const own = rowAt(parts.version, root.write.key)?.definition.trash?.retentionMs;
  return storedMsOf(root) + Math.min(root.retentionMs, own ?? root.retentionMs);
}

function isDue(mark: Mark, key: Path, parts: PurgeParts): boolean {
  const { ledger, forcedPrefixes } = parts.space;
  return rootsOf(mark, parts).some((root) => {
    const { kind, write } = root;
    const deleteCount = ledger.markings.filter((each) => each.write.key === write.key).length;
    if (deleteCount > DELETES_OF_AN_ID_MAX || forcedPrefixes.some((each) => write.path.startsWith(each))) return true;
    const isOwn = `${nameAt(key, 0)}/`.startsWith(`${write.key}/`) && mark.reference === undefined;
    if (kind === 'erasing' || (kind === 'final' && isOwn)) return true;
    return (kind === 'final' || kind === 'closure') && Date.now() >= storedMsOf(root) + GRACE_MS;
  });
}

/** Call when nothing is in transit. A restore or a move must not leave a child hidden. Returns the keys that have marks. */
export function checkMarksLeft(member: string, engine: Engine, { ledger }: TestedSpace): string[] {
  const read: Read = (path) => engine.read(path).entries;
  const keys = [...new Set(ledger.markings.map(({ write }) => keyPrefixOf(write.path)))];
  for (const key of keys)
    if (deletionsAt(read, key).some(([mark]) => !hasParent(read, mark)))
      throw violation(5, `On ${member}, ${nameAt(key, 0)} is still deleted with a parent whose delete is undone.`);
  return keys.filter((key) => marksIn(read(key + MARK_SUFFIX)).length > 0).map((key) => nameAt(key, 0));
}
