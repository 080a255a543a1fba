/**
 * Merges the restored stores of two members of one cluster, without running them. The result is what a full sync between them
 * would leave: each record is joined under both clocks, so a value that either has deleted stays deleted, and a write that only
 * one has stays.
 *
 * The first store changes in place, and is unusable until the merge has ended. Both must come from `buildStore`.
 */
import { Clock } from '../../../crdts/causality/clock.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import { Engine, PATHS_END } from '../../../crdts/engine/engine.ts';
import type { OrderedStore } from '../../../crdts/ordered/store.ts';
import { join } from '../../../crdts/records/record.ts';
import { withChecksum } from '../../core/spaces/checked.ts';
import { hasSpaces, WAS_RESTORED } from '../../core/spaces/keys.ts';
import { type Hash, StoredSpaces } from '../../core/spaces/stored.ts';
import { rowOfStored } from '../../core/spaces/stored-row.ts';
import { clocksOf } from './pieces.ts';
import { Refill } from './refill.ts';

/** Paths that are listed at once. No range may stay open while the store changes. */
const PAGE_PATHS = 500;

/** Yields whenever `store` may be committed. */
export function* merge(store: OrderedStore, other: OrderedStore, hash: Hash): Generator<void> {
  yield* mergeRecords(new Refill(store, hash), new Engine(other));
  if (!hasSpaces(other)) return;
  const [spaces, others] = [new StoredSpaces(store, hash), new StoredSpaces(other, hash)];
  spaces.slotCount = others.slotCount;
  store.put(WAS_RESTORED, withChecksum(WAS_RESTORED, new Uint8Array()));
  const directory = spaces.directory();
  for (const theirs of others.rows.all()) {
    const { name } = theirs;
    const mine = directory.get(name);
    if (mine?.isDeleted === true || mine?.digest === theirs.digest) continue;
    if (theirs.isDeleted) directory.markDeleted(name);
    else {
      const copy = mine?.copy ?? directory.newCopy(name);
      const refill = new Refill(spaces.copy(copy), hash);
      yield* mergeRecords(refill, new Engine(others.copy(theirs.copy)));
      directory.put(rowOfStored(name, copy, refill.engine, hash), mine);
    }
    do {
      if (directory.isErasing) directory.eraseSome();
      yield;
    } while (directory.isErasing);
  }
}

function* mergeRecords(refill: Refill, other: Engine): Generator<void> {
  const { engine } = refill;
  const own = clocksOf(engine);
  const merged = engine.clock.clone();
  merged.addAll(other.clock);
  // The clock gains the other's events last, so that each join sees what this store had covered before.
  for (const path of pathsOf(other)) yield joinAt(path, refill, other, merged);
  for (const path of pathsOf(engine))
    yield other.storedRecord(path) === undefined ? joinAt(path, refill, other, merged) : undefined;
  const { removals = [], bases, ...clocks } = clocksOf(other);
  refill.keepSum();
  refill.finish({
    ...clocks,
    fingerprintVersion: own.fingerprintVersion,
    bases: own.bases === undefined ? bases : undefined,
    removals: removals.filter((removal) => own.removals?.includes(removal) !== true),
  });
}

function joinAt(path: Path, refill: Refill, other: Engine, merged: Clock): void {
  const { engine } = refill;
  const [mine, theirs] = [engine.read(path), other.read(path)];
  const entries = join(
    mine.entries,
    theirs.entries,
    engine.clock,
    engine.coverage(mine, path),
    other.coverage(theirs, path),
  );
  const theirContext = other.ownCausalContextOf(theirs);
  if (entries === mine.entries && theirContext === null) return;
  const context = new Clock();
  for (const each of [engine.ownCausalContextOf(mine), theirContext]) if (each !== null) context.addAll(each);
  context.removeAll(merged);
  refill.add([{ path, entries, causalContext: context.isEmpty ? null : context }]);
}

function* pathsOf(engine: Engine): Generator<Path> {
  for (let start = ''; ; ) {
    const page: Path[] = [];
    for (const [path] of engine.records(start, PATHS_END)) if (page.push(path) === PAGE_PATHS) break;
    yield* page;
    if (page.length < PAGE_PATHS) return;
    start = `${page.at(-1)}\0`;
  }
}
