/**
 * How the ledger (ledger.ts) follows deletes. A stored mark lists dots, but the ledger's `Marking` lists the *writes* that its
 * author's device had. So the reference needs no totals, and none of the copies that a member makes when it refuses a write:
 *
 * 1. A title is "a". Offline, Ann sets it to "b", and deletes the row. The marking hides both writes.
 * 2. A member refuses "b". Of the accepted writes, "a" is left, and is hidden.
 *
 * A marking cannot hide a write that its device lacked. If the product does, law 1 fails.
 */
import type { Mark } from '../../../crdts/deletes/mark.ts';
import { keyPrefixOf, type Path } from '../../../crdts/encoding/path.ts';
import { type Entry, ofKind } from '../../../crdts/records/record.ts';
import { chainOf } from '../../../crdts/types/counter.ts';
import { idPathOf, isListed, isMain, isSameDeletion, type Read } from './stored-marks.ts';
import { isCounter } from './values.ts';
import { type Write, type Marking } from './batch.ts';

/** What a device had of one key when it wrote a mark. */
export interface KeyState {
  readonly read: Read;
  /** The writes that it had seen, by path. */
  readonly known: ReadonlyMap<Path, readonly Write[]>;
  /** Returns undefined for a compensating value. */
  readonly writeOf: (entry: Entry) => Write | undefined;
}

/** `replaced` are the markings that the write removes. A final mark takes over from them, because its values are erased. */
export function markingOf(write: Write, mark: Mark, state: KeyState, replaced: readonly Marking[]): Marking {
  const { id, parent, kind, retentionMs, reference } = mark;
  const former = replaced.filter((each) => isSameDeletion(each, mark));
  const hides = new Set(former.flatMap((each) => [...each.hides]));
  if (former.length === 0 && kind !== 'closure')
    for (const path of state.known.keys()) for (const each of hiddenAt(path, mark, state)) hides.add(each);
  const isReference = ({ actor, n }: Entry): boolean => reference?.dots.has(actor, n) === true;
  const references = reference && writesAt(keyPrefixOf(write.path) + reference.suffix, isReference, state);
  return { write, id, parent, kind, retentionMs, hides, references };
}

function hiddenAt(path: Path, mark: Mark, state: KeyState): readonly Write[] {
  const known = state.known.get(path) ?? [];
  const isSeen = (entry: Entry): boolean => isListed([mark], entry);
  const [stored, live] = [state.read(path), ofKind(state.read(path), 'live')];
  if (stored.some(isSeen) && live.every(isSeen)) return known;
  // The undo of an insert, a clearing reference and dismissed work cover only some values.
  const listed = writesAt(path, isSeen, state);
  if (!isCounter(path)) return listed.flatMap((write) => [write, ...write.seen]);
  return known.filter(({ entry }) => {
    const chain = entry.kind === 'live' ? chainOf(entry) : undefined;
    return mark.totals.some(
      ({ actor, begin, plus, minus }) =>
        actor === chain?.actor && begin === chain.begin && plus >= chain.plus && minus >= chain.minus,
    );
  });
}

/** Returns the writes of the selected values. A compensating value stands for those with its bytes whose own value is gone. */
function writesAt(path: Path, isSelected: (entry: Entry) => boolean, { read, known, writeOf }: KeyState): Write[] {
  const live = ofKind(read(path), 'live');
  const present = new Set(live.map(writeOf));
  const gone = (known.get(path) ?? []).filter((write) => write.entry.kind === 'live' && !present.has(write));
  const originalsOf = ({ body }: Entry): Write[] => gone.filter(({ entry }) => String(entry.body) === String(body));
  return live.filter(isSelected).flatMap((entry) => writeOf(entry) ?? originalsOf(entry));
}

/**
 * Returns the markings that hide something, given the writes of a key's marks that count. `leftAt` returns the writes of a
 * record that count and are not replaced.
 */
export function markingsInForce(writes: readonly Write[], leftAt: (path: Path) => readonly Write[]): Marking[] {
  const removed = writes.flatMap(({ unmarks }) => unmarks);
  const left = writes.flatMap(({ marks }) => marks).filter((each) => !removed.includes(each));
  const isVoid = ({ write, references, hides }: Marking): boolean =>
    references !== undefined &&
    !references.some(({ path }) => leftAt(path).some((each) => references.includes(each))) &&
    leftAt(idPathOf(keyPrefixOf(write.path))).some((id) => id.entry.kind === 'live' && hides.has(id));
  const mains = left.filter((each) => isMain(each) && !isVoid(each));
  return left.filter((each) => mains.some((main) => isSameDeletion(main, each)));
}
