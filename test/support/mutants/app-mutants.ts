/** Mutants for each law of `testApp`. The app of board-app.ts has to notice it, and report that law. */
import type * as board from '../test-app/board-app.ts';
import { bundleMutants, type Patch } from './bundled-mutants.ts';

export interface AppMutant {
  readonly law: string;
  readonly fault: string;
  /** Makes the fault likely, and turns off what would make another law fail as a consequence. */
  readonly options: board.BoardOptions;
  /** A story that shows it. */
  readonly seed: number;
  readonly replay: readonly number[];
  readonly patches: readonly Patch[];
}

/** The spaces of the board's users. */
export const TEAMS: board.BoardOptions['spaces'] = {
  'team:1': { ann: 'write', bob: ['write', null], cat: ['write', 'read', { write: ['cards/'] }, null] },
  'team:2': { ann: ['write', null], bob: 'write' },
  'team:3': { bob: ['write', 'read', null], cat: 'write' },
};

const VOTING: board.BoardOptions = { isOnlyVoting: true, hasUndo: false };
const VOTING_TEAMS: board.BoardOptions = { spaces: TEAMS, isOnlyVoting: true, hasRules: false, hasUndo: false };
const ORPHANS: board.BoardOptions = { relations: 'orphans', hasRules: false, hasUndo: false };
const DUPLICATES: board.BoardOptions = { relations: 'duplicates', hasUndo: false };
const TRASH: board.BoardOptions = { trash: 'all', hasUndo: false };

const STOCKS: board.BoardOptions = { stocks: 'kept', hasUndo: false };

const firstSteps = (count: number): number[] => Array.from({ length: count }, (_, i) => i + 1);

/** It turns the line of an addition into that of a take. */
const TAKE_WITHOUT_SHARE: Patch = [
  '../crdts/stocks/stock',
  'this.#spendable(amount).take(writer, amount)',
  "this.#ledger.add(writer, amount).slice(1).map((edit) => ({ ...edit, path: edit.path.replace('+', '-') }))",
];

export const APP_MUTANTS: readonly AppMutant[] = [
  {
    law: 'Law1',
    fault: 'a leaf merges its batches although the member validates them',
    options: {},
    seed: 1,
    replay: [26, 27, 28, 29, 30],
    patches: [['core/replica/links/hello-exchange', 'this.#parts.appliesRules(link)', 'false']],
  },
  {
    law: 'Law1',
    fault: 'a member stores a batch that its rules refuse',
    options: { isOnlyVoting: true },
    seed: 1,
    replay: [1, 2, 3],
    patches: [
      [
        'core/replica/rules/validation/batch-validator',
        'this.#runChecks(changed, batch, reason, scope)',
        '(this.#runChecks(changed, batch, reason, scope), null)',
      ],
    ],
  },
  {
    law: 'Law2',
    fault: 'a leaf sends its offline work record by record',
    options: { hasRules: false },
    seed: 2,
    replay: [11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 31, 32, 33, 34, 35, 36, 37, 38, 39, 40],
    patches: [['core/replica/links/hello-exchange', 'hello.readsUploads === true', 'false']],
  },
  {
    law: 'Law3',
    fault: 'an update takes a shown value for an input',
    options: {},
    seed: 1,
    replay: [1, 2, 3],
    patches: [['app/collections/writing/edits', 'isSame(value, shown.output)', 'false']],
  },
  {
    law: 'Law4',
    fault: 'a refused step stays in the undo history',
    options: { isOnlyVoting: true },
    seed: 1,
    replay: [1, 2, 3, 4, 5, 6, 7, 8, 9, 10],
    patches: [['app/live/undo/undo', 'dots.some(isIn)', 'false']],
  },
  {
    law: 'Law5',
    fault: 'a leaf does not hand back its edit of a deleted row',
    options: { isOnlyEditing: true, hasRules: false, hasUndo: false },
    seed: 2,
    replay: [11, 12, 13, 14, 15],
    patches: [['core/replica/outcomes/lost-edits', 'this.#touched.add(keyPrefixOf(map) + TYPE_BYTES.map)', 'null']],
  },
  {
    law: 'Law5',
    fault: 'a member refuses a batch without a notice',
    options: { hasUndo: false },
    seed: 1,
    replay: [31, 32, 33, 34, 35, 36, 37, 38, 39, 40],
    patches: [
      [
        'core/replica/rules/compensation/compensations',
        'this.#notices.add(leaf.node, changes, refusal, token)',
        'null',
      ],
    ],
  },
  {
    law: 'Law5',
    fault: 'a notice has the wrong amount',
    options: { isOnlyVoting: true, hasUndo: false },
    seed: 1,
    replay: [5, 6, 7, 8],
    patches: [['core/replica/rules/notifying/notices', 'Number(newValue) - Number(oldValue ?? 0)', 'Number(newValue)']],
  },
  {
    law: 'Law5',
    fault: 'a closed space does not upload',
    options: VOTING_TEAMS,
    seed: 3,
    replay: [13, 14, 15, 16, 17, 18, 19, 20],
    patches: [['api/store/device/background', '(managed.tally?.unsent ?? 0) > 0', 'false']],
  },
  {
    law: 'Law5',
    fault: 'the status forgets closed spaces',
    options: VOTING_TEAMS,
    seed: 1,
    replay: [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16],
    patches: [
      [
        'api/store/device/device-spaces',
        'present.map(({ tally }) => tally)',
        'present.flatMap(({ pins, tally }) => (pins.size > 0 ? [tally] : []))',
      ],
    ],
  },
  {
    law: 'Law5',
    fault: 'a sign-out ignores the work in named spaces',
    options: VOTING_TEAMS,
    seed: 12,
    replay: [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 22, 23, 24, 25, 26, 27, 28],
    patches: [['api/store/destroying', 'spaces?.unsavedCount()', '0']],
  },
  {
    law: 'Law6',
    fault: 'a sign-out leaves the storages',
    options: VOTING_TEAMS,
    seed: 1,
    replay: [36, 37, 38, 39],
    patches: [['api/store/open-in', 'environment.directories.erase(home)', 'Promise.resolve()']],
  },
  {
    law: 'Law6',
    fault: 'a closed space never learns that it is lost',
    options: {
      ...VOTING_TEAMS,
      spaces: {
        'team:1': { ann: ['write', null], bob: ['write', null], cat: ['write', null] },
        'team:2': { ann: 'write', bob: 'write', cat: 'write' },
      },
    },
    seed: 5,
    replay: [1, 2, 3, 4, 5, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20],
    patches: [['api/store/device/device-spaces', 'managed.suspect()', 'null']],
  },
  {
    law: 'Law7',
    fault: 'a handle leads to another loaded space',
    options: VOTING_TEAMS,
    seed: 2,
    replay: [1, 2, 3],
    patches: [
      ['api/store/device/leaf-spaces', 'device.retain(name)', 'device.retain([...device.loaded()][0]?.name ?? name)'],
    ],
  },
  {
    law: 'Law5',
    fault: 'a page gives up when its storage fails for a moment',
    options: { ...VOTING, tabs: 1, faults: ['storage'] },
    seed: 1,
    replay: [7, 8, 9, 10, 11, 12, 19, 20, 21, 22, 23, 24, 25],
    patches: [['platform/storage/indexeddb/indexeddb-frames', '!mayPass(error)', 'true']],
  },
  {
    law: 'Law5',
    fault: "a follower's space does not count its pending writes",
    options: { ...VOTING_TEAMS, tabs: 2 },
    seed: 4,
    replay: [13, 14, 15, 16],
    patches: [['browser/status/tab-status', 'local.unsent + count', 'local.unsent']],
  },
  {
    law: 'Law5',
    fault: "the leader tab ignores a follower's removals",
    options: { hasUndo: false, hasRules: false, tabs: 2 },
    seed: 1,
    replay: [22, 23, 24, 28],
    patches: [
      [
        'browser/forwarded-writes/applier',
        '{ ...edit, decide }',
        '{ ...edit, decide: (...all) => (edit.decide(...all)?.kind === TOMBSTONE ? null : decide(...all)) }',
      ],
    ],
  },
  {
    law: 'Law8',
    fault: 'the next leader tab answers a repeated write without its dots',
    options: { ...VOTING, tabs: 2 },
    seed: 10,
    replay: [6, 7, 8, 9],
    patches: [['browser/forwarded-writes/applier', 'dotsOfRanges(result.runs)', '[]']],
  },
  {
    law: 'Law8',
    fault: 'a quorum confirms a refused write',
    options: VOTING,
    seed: 1,
    replay: [1, 2, 3],
    patches: [['core/replica/components', 'this.roleHooks.outcomes', 'undefined']],
  },
  {
    law: 'Law9',
    fault: 'a member refuses a batch without asking the rules',
    options: VOTING,
    seed: 1,
    replay: [1],
    patches: [
      ['core/replica/rules/receiving/gate', 'dependsOnRefused ? DEPENDS_ON_REFUSED : undefined', 'DEPENDS_ON_REFUSED'],
    ],
  },
  {
    law: 'Law1',
    fault: 'a leaf gives up its batches while a member is away',
    options: { ...VOTING, members: 2, faults: ['outage'] },
    seed: 29,
    replay: [
      1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22, 23, 24, 25, 26, 27, 28, 29, 30, 31,
      32, 33, 34, 35, 36, 37, 38, 39, 40,
    ],
    patches: [['core/sync/upload/backoff', 'postponed !== this.#postponed', 'false']],
  },
  {
    law: 'Law10',
    fault: "the leader tab lets a follower's write replace everything",
    options: { hasUndo: false, tabs: 2 },
    seed: 1,
    replay: [13, 14, 15, 16],
    patches: [
      ['browser/forwarded-writes/applier', 'new ShownValues(shown, since, results, this.#engine, made)', 'undefined'],
    ],
  },
  {
    law: 'Law11',
    fault: 'a live query keeps the children of a row that is gone',
    options: ORPHANS,
    seed: 1,
    replay: [3, 4, 7, 8, 9, 10],
    patches: [['app/collections/relations/parents', 'this.#withDependents(paths)', 'paths']],
  },
  {
    law: 'Law11',
    fault: 'a leaf does not hand back its orphans',
    options: ORPHANS,
    seed: 1,
    replay: [1, 2, 3, 4, 5, 6, 7, 8, 9, 10],
    patches: [['app/collections/parts', 'definition.references.some(isCascading)', 'false']],
  },
  {
    law: 'Law12',
    fault: 'a member accepts a unique value that is taken',
    options: DUPLICATES,
    seed: 2,
    replay: [11, 12, 13, 14, 15],
    patches: [['app/collections/rules/relation-rules', 'issues.length === 0', 'true']],
  },
  {
    law: 'Law12',
    fault: 'the row with the highest id wins a unique value',
    options: { ...DUPLICATES, hasRules: false },
    seed: 2,
    replay: [11, 12, 13, 14, 15],
    patches: [
      [
        'app/collections/relations/unique',
        'ids.flatMap((id) => table.current(id)?.row ?? [])',
        'ids.flatMap((id) => table.current(id)?.row ?? []).reverse()',
      ],
    ],
  },
  {
    law: 'Law1',
    fault: 'a mark hides what its author has not seen',
    options: { isOnlyEditing: true, hasRules: false, hasUndo: false },
    seed: 2,
    replay: firstSteps(15),
    patches: [
      [
        '../crdts/deletes/cover',
        "entry.kind === 'live' && this.deletions.some(({ seen }) => seen.has(entry.actor, entry.n))",
        "entry.kind === 'live' && this.deletions.length > 0",
      ],
    ],
  },
  {
    law: 'Law2',
    fault: 'a delete leaves the children of its row',
    options: TRASH,
    seed: 1,
    replay: firstSteps(12),
    patches: [['app/collections/writing/row-delete', 'add(child, parent)', 'null']],
  },
  {
    law: 'Law12',
    fault: 'a deleted row keeps its id',
    options: TRASH,
    seed: 1,
    replay: firstSteps(12),
    patches: [
      [
        'app/collections/collection',
        'mayExist && this.#table.current(id) !== undefined && isKept()',
        'this.trashed.get().some(({ row }) => row.id === id)',
      ],
    ],
  },
  {
    law: 'Law5',
    fault: 'a member closes a delete before its retention is over',
    options: TRASH,
    seed: 1,
    replay: firstSteps(2),
    patches: [['core/replica/trash/purger', 'this.retentionOf(nameAt(key, 0)) ?? root.retentionMs', '0']],
  },
  {
    law: 'Law5',
    fault: 'a member erases a closed row without the grace period',
    options: TRASH,
    seed: 2,
    replay: firstSteps(40),
    patches: [['core/replica/trash/purger', 'Math.max(seenMs, root.closure.atMs) + GRACE_MS', 'seenMs']],
  },
  {
    law: 'Law5',
    fault: 'a member erases nothing while all members are on',
    options: TRASH,
    seed: 1,
    replay: firstSteps(2),
    patches: [['core/replica/trash/purger', 'this.#heard.has(dot)', 'false']],
  },
  {
    law: 'Law5',
    fault: 'an idle named space does not wake for its purge',
    options: { ...TRASH, space: 'team:7' },
    seed: 1,
    replay: firstSteps(2),
    patches: [['core/spaces/space-upkeep', 'purger?.dueMs ?? this.#purgeMs', 'NEVER']],
  },
  {
    law: 'Law5',
    fault: 'a member does not list its edit of a deleted row',
    options: { isOnlyEditing: true, scenario: 'members', hasRules: false, hasUndo: false },
    seed: 2,
    replay: firstSteps(20),
    patches: [['core/replica/outcomes/lost-edits', 'this.#ownEditsAt(map).length === 0', 'true']],
  },
  {
    law: 'Law1',
    fault: 'rules see a compensating value in a deleted row',
    options: TRASH,
    seed: 1000,
    replay: firstSteps(40),
    patches: [['core/replica/rule-features', 'purger.visitChanged()', 'undefined']],
  },
  {
    law: 'Law5',
    fault: 'a delete stands although the move out of its row is refused',
    options: TRASH,
    seed: 1,
    replay: [1, 2, 3, 4, 5, 6, 7, 8],
    patches: [['app/collections/orphans/unsent-moves', 'left?.some(isDeleted) === false', 'true']],
  },
  {
    law: 'Law4',
    fault: 'an undo moves a row back under a missing parent',
    options: { trash: 'all', hasRules: false },
    seed: 4,
    replay: [
      1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22, 23, 24, 25, 26, 27, 28, 29, 30, 31,
    ],
    patches: [['app/live/undo/plan', 'this.#dropMovesUnderMissingParents(units)', 'null']],
  },
  {
    law: 'Law13',
    fault: 'a member guesses the types of a row that it gets over HTTP',
    options: { hasScripts: true, hasRules: false, hasUndo: false },
    seed: 1,
    replay: [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12],
    patches: [['api/http/data/catalog', 'schemaOf(context.store)?.known.lastReadable()', 'undefined']],
  },
  {
    law: 'Law9',
    fault: 'a device takes without regard to its share',
    options: STOCKS,
    seed: 1,
    replay: [32],
    patches: [TAKE_WITHOUT_SHARE],
  },
  {
    law: 'Law14',
    fault: 'a device takes without regard to its share, and members accept that',
    options: STOCKS,
    seed: 1,
    replay: [32],
    patches: [TAKE_WITHOUT_SHARE, ['core/replica/rules/validation/batch-validator', 'overreach !== null', 'false']],
  },
  {
    law: 'Law4',
    fault: 'an undo returns one item too many to a stock',
    options: { stocks: 'kept' },
    seed: 1,
    replay: [26, 28, 35],
    patches: [['app/live/undo/stocks', 'ledger.add(writer, -amount)', 'ledger.add(writer, 1 - amount)']],
  },
];

/** Returns a function that activates one mutant, or none, and returns the app. */
export const loadMutants = <Mutant extends Pick<AppMutant, 'patches'>>(
  mutants: readonly Mutant[],
): Promise<(mutant?: Mutant) => typeof board> => bundleMutants('test/support/test-app/board-app.ts', mutants);
