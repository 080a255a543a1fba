/**
 * Stories of `testApp` that once found a bug. Each has a mutant that puts the bug back.
 *
 * A story is only a seed and some step numbers, so a change in timing or in the app can make it miss its bug. Its mutant
 * then survives. Run `testBoard` with that mutant and many `runs`, and record the `seed` and `replay` of its failure.
 */
import { type AppMutant, TEAMS } from '../mutants/app-mutants.ts';
import type { Patch } from '../mutants/bundled-mutants.ts';

export interface RecordedStory extends Omit<AppMutant, 'fault'> {
  readonly name: string;
  /** Patches that the story needs with and without its bug. */
  readonly timing?: readonly Patch[];
}

/** Gives links the timing of 0.5.0: no offer, and one push in flight. A story that is hard to find again can keep its seed with this. */
const RELEASED_TIMING: readonly Patch[] = [
  ['core/replica/links/hello-exchange', "role === 'leaf' && link.proven !== null", 'false'],
  ['core/sync/flow/round-trip', 'this.#shortestMs >= DISTANT_MS', 'false'],
];

export const RECORDED_STORIES: readonly RecordedStory[] = [
  {
    name: 'a sign-out leaves no database of a space that the leader tab had open',
    options: { hasUndo: false, tabs: 2, spaces: TEAMS, faults: ['storage', 'deletedSpace'] },
    seed: 2,
    replay: [1, 2, 3, 4, 5, 6],
    law: 'Law6',
    // The original bug was a race with a late tab, which this story no longer reaches. This mutant is coarser.
    patches: [['browser/storage/erase', '[...(await spaces.find()).keys()].map(eraseSpace)', '[]']],
  },
  {
    name: 'the files of a leader tab that has died are uploaded or handed back',
    options: { tabs: 3, space: 'team:7' },
    seed: 129,
    replay: [35, 36, 37],
    law: 'Law5',
    patches: [['browser/spaces/space-tally', 'context.features.files', 'undefined']],
  },
  {
    name: 'a deleted row leaves the trash when its insert is refused',
    options: { relations: 'all' },
    seed: 216,
    replay: [12, 16, 19, 22, 23, 31, 40],
    law: 'Law11',
    patches: [['app/live/consistent-view', 'hasStoredValue(image) === hasStoredValue(entries)', 'true']],
  },
  {
    name: 'live values drop a rejected write although its leader dies before it answers',
    options: { relations: 'orphans', tabs: 2, hasRedo: true },
    seed: 203,
    replay: [25, 30, 31, 32],
    law: 'Law11',
    patches: [['browser/follower/following', 'this.#reportIfWithdrawn(pending, isRejected)', 'null']],
  },
  {
    name: 'a vote is validated apart from those that a stopped member has passed only to devices',
    options: { hasUndo: false, isOnlyVoting: true, members: 2, faults: ['outage'] },
    seed: 3,
    replay: [7, 8, 9, 10, 11, 12, 13, 14, 15],
    law: 'Law1',
    patches: [['core/replica/rules/validation/forwarded', 'parts.length < 2', 'true']],
  },
  {
    name: 'the votes of a device that has restarted are validated one by one while a member is away',
    options: { hasUndo: false, isOnlyVoting: true, members: 2, faults: ['outage'] },
    seed: 53,
    replay: [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18],
    law: 'Law1',
    patches: [
      ['core/sync/upload/history', '!isBefore(this.#overflow)', 'false'],
      ['core/sync/upload/batch-reader', '!this.#history.mayBeSent(dot)', 'false'],
    ],
  },
  {
    name: 'law 4 lets an undo pass the insert of a row that another user refers to',
    options: { relations: 'all', hasRules: false },
    seed: 640_076,
    replay: [17, 21, 22, 29],
    law: 'Law4',
    patches: [['testing/app/undo', 'this.#isInUse(write)', 'false']],
  },
  {
    name: 'a closed space loses the keys that `authorize` no longer allows',
    options: { spaces: TEAMS },
    seed: 640_105,
    replay: [5, 26, 27, 32, 34],
    law: 'Law6',
    patches: [['runtime/spaces/leaves/lost-spaces-server', 'isPartial && !losses.has(name)', 'false']],
  },
  {
    name: 'a commit that the checks have caused ends with its tab',
    options: { tabs: 2, hasRedo: true, faults: ['storage'] },
    timing: RELEASED_TIMING,
    seed: 640_069,
    replay: [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22],
    law: 'Threw',
    patches: [['testing/app/device', 'this.process.run(() => data.status())', 'data.status()']],
  },
  {
    name: 'an abandoned batch does not make a delete depend on an unrelated move',
    options: { trash: 'all' },
    seed: 1_001,
    replay: Array.from({ length: 40 }, (_, i) => i + 1),
    law: 'Law9',
    patches: [['app/collections/orphans/unsent-moves', 'write.currentDots.length === 0', 'false']],
  },
  {
    name: "a restore succeeds although another user's refused purge has had the mark written again",
    options: { trash: 'reused', hasRedo: true },
    seed: 1_000,
    replay: [16, 17, 18, 19, 21, 22, 31, 35],
    law: 'Law1',
    patches: [['core/replica/rules/compensation/values', 'isMarkRemoved(mark, note, preJoinState)', 'false']],
  },
];
