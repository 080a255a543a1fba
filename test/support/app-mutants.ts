/** Mutants for each law of `testApp`. The app of board-app.ts has to notice it, and report that law. */
import type * as board from './board-app.ts';
import { bundleMutants, type Patch } from './bundled-mutants.ts';

export interface AppMutant {
  readonly law: string;
  readonly fault: string;
  /** Makes the fault likely, and turns off what would make another law fail as a consequence. */
  readonly options: board.BoardOptions;
  /** A story that shows it. If stories change, the test tries the following seeds. */
  readonly seed: number;
  readonly patches: readonly Patch[];
}

export const APP_MUTANTS: readonly AppMutant[] = [
  {
    law: 'Law1',
    fault: 'a leaf merges its batches although the member judges them',
    options: {},
    seed: 1,
    patches: [['core/replica/hello-exchange', 'this.#parts.appliesRules(link)', 'false']],
  },
  {
    law: 'Law1',
    fault: 'a member stores a batch that its rules refuse',
    options: { isOnlyVoting: true },
    seed: 1,
    patches: [
      [
        'core/replica/rules/gate',
        'this.#refusalOf(changed, arrivalKind)',
        '(this.#refusalOf(changed, arrivalKind), null)',
      ],
    ],
  },
  {
    law: 'Law2',
    fault: 'a leaf sends its offline work record by record',
    options: { hasRules: false },
    seed: 2,
    patches: [['core/replica/hello-exchange', 'hello.readsUploads === true', 'false']],
  },
  {
    law: 'Law3',
    fault: 'an update takes a shown value for an input',
    options: {},
    seed: 1,
    patches: [['app/collections/edits', 'isSame(value, shown.output)', 'false']],
  },
  {
    law: 'Law4',
    fault: 'a refused step stays in the undo history',
    options: { isOnlyVoting: true },
    seed: 1,
    patches: [['app/live/undo', 'isRefused(dots, refused)', 'false']],
  },
  {
    law: 'Law5',
    fault: 'a member refuses a batch without a notice',
    options: { hasUndo: false },
    seed: 1,
    patches: [['core/replica/rules/rules', 'this.#notices.add(leaf, changes, refusal, token)', 'null']],
  },
  {
    law: 'Law5',
    fault: 'a notice has the wrong amount',
    options: { isOnlyVoting: true, hasUndo: false },
    seed: 1,
    patches: [['core/replica/rules/notices', 'Number(newValue) - Number(oldValue ?? 0)', 'Number(newValue)']],
  },
];

/** Returns a function that activates one mutant, or none, and returns the app. */
export const loadMutants = (): Promise<(mutant?: AppMutant) => typeof board> =>
  bundleMutants('test/support/board-app.ts', APP_MUTANTS);
