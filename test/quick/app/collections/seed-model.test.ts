/**
 * An exhaustive model of one starter row, on two devices and a member (docs/internals/decisions/0045). Each device may seed at
 * any time, and Ann's does so again after a restart. Users make up to three changes. Every state is then synced to the end, and
 * compared with what the users did.
 *
 * A replica is the dots that it has seen and those that it knows to be removed, as bits. No step reads a removed dot, so every
 * result also holds once the tombstones are collected. Deletes and purges are those of released versions: they remove the dots
 * of the row's map that they have seen, and know nothing of seeds.
 */
import { expect, test } from 'vitest';

interface Design {
  /** Whether the seed's values have the rank of defaults. */
  readonly hasRanks: boolean;
  /** Whether all seeds of a counter name the same addition. */
  readonly namesAddition: boolean;
  readonly marker: 'none' | 'in the row' | 'beside the row';
  /** The devices that finish a delete which a seed has outlived. One of a released version does not. */
  readonly finishers: readonly number[];
  /** What the member does with a seed that is not the first. Without rules, or in a released version, it joins it. */
  readonly member: 'joins' | 'keeps its id' | 'discards it';
  readonly hasTag: boolean;
}

type Replica = readonly [seen: number, removed: number];

interface State {
  /** Ann, Bob and the member. */
  readonly replicas: readonly Replica[];
  /** What users have done, as bits. */
  readonly done: number;
  readonly changeCount: number;
}

const [ANN, BOB, MEMBER] = [0, 1, 2];
const [EDITED, UNTAGGED, TRASHED, ERASED] = [1, 2, 4, 8];
const CHANGES_MAX = 3;

/** Each record has three bits: the dots of Ann, of Bob, and of Ann's second run. */
const [MARKER, ID, NAME, TAG, COUNT, EDIT, TRASH] = [0o7, 0o70, 0o700, 0o7000, 0o70000, 0o700000, 0o7000000];
const WRITERS = [0, 1, 2];
const by = (writer: number): number => 0o1111111 << writer;
const VALUES = NAME | TAG | COUNT;
const MAP = ID | VALUES | EDIT | TRASH;

const liveIn = ([seen, removed]: Replica): number => seen & ~removed;
const writersOf = (dots: number): number[] => WRITERS.filter((writer) => (dots & by(writer)) !== 0);
const write = ([seen, removed]: Replica, adds: number, removes: number): Replica => [
  seen | adds,
  removed | (seen & removes),
];

/** Whether some seed has its marker and no longer its id. */
const showsDelete = (live: number): boolean => writersOf(live & MARKER).some((each) => (live & ID & by(each)) === 0);

function seed(replica: Replica, writer: number, { marker, hasTag }: Design): Replica {
  if ((liveIn(replica) & (MARKER | ID)) !== 0 || (replica[0] & ID & by(writer)) !== 0) return replica;
  return write(replica, by(writer) & (ID | NAME | COUNT | (hasTag ? TAG : 0) | (marker === 'none' ? 0 : MARKER)), 0);
}

const finish = (replica: Replica): Replica => (showsDelete(liveIn(replica)) ? write(replica, 0, MAP) : replica);

/** Returns what the member discards of the seeds that `device` uploads. */
function discarded(member: Replica, device: Replica, design: Design): number {
  const live = liveIn(member);
  if (design.member === 'joins' || (live & MARKER) === 0) return 0;
  const records = showsDelete(live) || design.member === 'discards it' ? MARKER | ID | VALUES : VALUES;
  return writersOf(device[0] & ~member[0] & MARKER).reduce((dots, writer) => dots | (by(writer) & records), 0);
}

function sync(replicas: readonly Replica[], device: number, design: Design): readonly Replica[] {
  const [mine, theirs] = [replicas[device]!, replicas[MEMBER]!];
  const joined: Replica = [mine[0] | theirs[0], mine[1] | theirs[1] | discarded(theirs, mine, design)];
  return replicas.with(device, joined).with(MEMBER, joined);
}

function changesOf({ replicas, done, changeCount }: State, device: number, design: Design): State[] {
  const replica = replicas[device]!;
  const live = liveIn(replica);
  if (changeCount === CHANGES_MAX || (live & ID) === 0) return [];
  const change = (what: number, adds: number, removes: number): State[] => {
    if ((replica[0] & adds & by(device)) !== 0) return [];
    const next = replicas.with(device, write(replica, adds & by(device), removes));
    return [{ replicas: next, done: done | what, changeCount: changeCount + 1 }];
  };
  // In the trash, this is a purge.
  const erase = change(ERASED, 0, design.marker === 'in the row' ? MAP | MARKER : MAP);
  if ((live & TRASH) !== 0) return erase;
  const untag = (live & TAG) === 0 ? [] : change(UNTAGGED, 0, TAG);
  return [...erase, ...untag, ...change(EDITED, EDIT, NAME | EDIT), ...change(TRASHED, TRASH, 0)];
}

function successorsOf(state: State, design: Design): State[] {
  const { replicas } = state;
  const hasAnnSeeded = (replicas[ANN]![0] & ID & by(ANN)) !== 0;
  return [
    replicas.with(ANN, seed(replicas[ANN]!, hasAnnSeeded ? 2 : ANN, design)),
    replicas.with(BOB, seed(replicas[BOB]!, BOB, design)),
    ...[ANN, BOB].map((device) => sync(replicas, device, design)),
    ...design.finishers.map((device) => replicas.with(device, finish(replicas[device]!))),
  ]
    .map((next): State => ({ ...state, replicas: next }))
    .concat([ANN, BOB].flatMap((device) => changesOf(state, device, design)));
}

/** Returns the live dots once all replicas have synced. */
function settled(state: State, design: Design): number {
  let { replicas } = state;
  for (const device of [ANN, BOB, ANN, BOB, ANN, BOB]) {
    replicas = sync(replicas, device, design);
    if (design.finishers.includes(device)) replicas = replicas.with(device, finish(replicas[device]!));
  }
  return liveIn(replicas[MEMBER]!);
}

function faultsIn(state: State, design: Design): string[] {
  const live = settled(state, design);
  const did = (what: number): boolean => (state.done & what) !== 0;
  const isSeeded = state.replicas.some(([seen]) => seen !== 0);
  if ((live & ID) === 0) return isSeeded && !did(ERASED) ? ['a row is lost'] : [];
  if (did(ERASED)) return ['a delete is undone'];
  const faults = {
    'an edit loses': did(EDITED) && ((live & EDIT) === 0 || (!design.hasRanks && (live & NAME) !== 0)),
    'a counter doubles': !design.namesAddition && writersOf(live & COUNT).length > 1,
    'a value is missing': (live & (NAME | EDIT)) === 0 || (live & COUNT) === 0,
    'a removed tag returns': did(UNTAGGED) && (live & TAG) !== 0,
    'a row leaves the trash': did(TRASHED) && (live & TRASH) === 0,
  };
  return Object.entries(faults).flatMap(([fault, isFound]) => (isFound ? [fault] : []));
}

function faultsOf(design: Design): string[] {
  const empty: Replica = [0, 0];
  const states = new Map<string, State>([['', { replicas: [empty, empty, empty], done: 0, changeCount: 0 }]]);
  const faults = new Set<string>();
  for (const state of states.values()) {
    for (const fault of faultsIn(state, design)) faults.add(fault);
    for (const next of successorsOf(state, design))
      states.set(`${next.replicas.join()} ${next.done} ${next.changeCount}`, next);
  }
  return [...faults].sort();
}

const BUILT: Design = {
  hasRanks: true,
  namesAddition: true,
  marker: 'beside the row',
  finishers: [ANN, BOB],
  member: 'joins',
  hasTag: false,
};

test.each<[string, Partial<Design>]>([
  ['without rules', {}],
  ['under rules', { member: 'keeps its id' }],
  ['if only Ann finishes deletes', { finishers: [ANN] }],
  ['if only Bob finishes deletes, under rules', { finishers: [BOB], member: 'keeps its id' }],
])('a seed beats no edit, delete or purge, and counts once, %s', (_, change) => {
  expect(faultsOf({ ...BUILT, ...change })).toEqual([]);
});

const UNDONE = 'a delete is undone';

test.each<[string, Partial<Design>, string[]]>([
  [
    'a plain insert',
    { hasRanks: false, namesAddition: false, marker: 'none' },
    ['a counter doubles', UNDONE, 'an edit loses'],
  ],
  ['no marker', { marker: 'none' }, [UNDONE]],
  ['a marker in the row', { marker: 'in the row' }, [UNDONE]],
  ['no device that finishes deletes', { finishers: [] }, [UNDONE]],
  ['only the rules of the member', { finishers: [], member: 'keeps its id' }, [UNDONE]],
  ['a member that discards every later seed', { member: 'discards it' }, [UNDONE]],
  ['a starter tag', { hasTag: true }, ['a removed tag returns']],
  ['a starter tag under rules', { hasTag: true, member: 'keeps its id' }, ['a removed tag returns']],
])('the promise fails with %s', (_, change, faults) => {
  expect(faultsOf({ ...BUILT, ...change })).toEqual(faults);
});
