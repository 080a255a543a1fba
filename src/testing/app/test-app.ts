/**
 * For app authors: runs an app's collections, rules and actions on real stores, with simulated time, network and disks.
 * docs/testing/README.md has a recipe.
 *
 *     await testApp({
 *       collections: { todos },
 *       rules: [schemaRule(todos)],
 *       users: { ann: {}, bob: [{}, { read: [''] }] },
 *       actions: { add: ({ collections, random }) => collections.todos.insert({ title: `todo ${random.int(100)}` }) },
 *     });
 *
 * Each run plays a random story (story.ts), in which devices go offline, restart, are lost during an upload, change
 * their version, close spaces, sign out and lose rights. It checks the laws (laws.ts) and the app's invariant. A failing story is shrunk.
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import { excusedIn } from '../kit/excuses.ts';
import { SimulationFailure } from '../kit/failure.ts';
import { catchingRejections } from '../kit/rejections.ts';
import { fewerSteps } from '../core/shrink.ts';
import { type App, type AppTestOptions, checkApp, type Definitions } from './options.ts';
import { currentProcess } from './scheduler.ts';
import { storyOf } from './story.ts';
import { mistakeStoryOf, twinStoryOf, Twins } from './twins/twins.ts';
import { World } from './world.ts';

export interface AppTestReport {
  readonly runs: number;
  /** The seed of the first run. */
  readonly seed: number;
  /** How often each action, fault and validation result occurred, such as `batches refused` or `takes refused while enough was left`. It shows what the runs have covered. */
  readonly counts: Readonly<Record<string, number>>;
  /** How often a check passed only because a known fault can explain the result, by the fault's id, such as `F2`. */
  readonly excused?: Readonly<Record<string, number>>;
}

interface Step {
  readonly number: number;
}

/** Plays one story of a scenario. */
interface Player {
  readonly lines: readonly string[];
  readonly counts: ReadonlyMap<string, number>;
  run(story: readonly Step[]): Promise<void>;
}

/**
 * `proof` names the count that shows that the stories have tested something. It must match the name under which the
 * scenario counts it.
 */
const SCENARIOS = {
  everyday: { storyOf, Player: World, proof: 'batches accepted' },
  members: { storyOf, Player: World, proof: 'batches written' },
  restore: { storyOf: twinStoryOf, Player: Twins, proof: 'records that the backup lacks' },
  mistake: { storyOf: mistakeStoryOf, Player: Twins, proof: 'deletes undone' },
};

interface Failed {
  readonly story: readonly Step[];
  readonly failure: SimulationFailure;
  readonly lines: readonly string[];
}

/** The most runs that are spent on shrinking. They take some seconds. */
const TRIES_MAX = 150;
/** If this many steps store nothing, the options are wrong. */
const STEPS_ENOUGH = 200;

/** Runs replace globals, so calls take turns. */
let queue: Promise<unknown> = Promise.resolve();

/**
 * Rejects with `InvalidOption`, or with `InvariantViolated`, whose message has the story and says how to replay it. Its
 * facts are `seed`, `replay` and `violation`: `Law1` to `Law17`, `Invariant`, `Threw`, `Stuck` or `Unrepeatable`. If code threw an error,
 * that is its `cause`. `knownFault` is the id of a known fault of hearsay, if the check has recognised one.
 */
export async function testApp<
  D extends Definitions,
  State = undefined,
  OldD extends Definitions = Definitions,
  OldState = undefined,
>(options: AppTestOptions<D, State, OldD, OldState>): Promise<AppTestReport> {
  if (currentProcess() !== undefined)
    throw new HearsayError('InvalidOption', 'testApp cannot be called inside testApp.');
  const app = checkApp(options as unknown as AppTestOptions);
  const report = queue.then(() => runAll(app));
  queue = report.catch(() => {});
  return report;
}

async function runAll(app: App): Promise<AppTestReport> {
  const { runs, seed: first, replay } = app;
  const scenario = SCENARIOS[app.scenario];
  const page = app.tabs === 0 ? undefined : await import('./browser/browser.ts');
  await page?.preloadPage();
  const counts: Record<string, number> = {};
  for (let seed = first; seed < first + runs; seed++) {
    const whole: readonly Step[] = scenario.storyOf(app, seed);
    const story = whole.filter(({ number }) => replay?.includes(number) ?? true);
    const newWorld = (): Player => new scenario.Player(app, seed, page);
    const world = newWorld();
    const failed = await play(world, story);
    if (failed !== undefined) throw errorOf(seed, replay === undefined ? await shrunk(newWorld, failed) : failed);
    for (const [name, count] of world.counts) counts[name] = (counts[name] ?? 0) + count;
  }
  if (replay === undefined && runs * app.steps >= STEPS_ENOUGH && counts[scenario.proof] === undefined) {
    const why = app.scenario === 'mistake' ? 'No user had a row to delete' : 'No write of any action was accepted';
    const text = `${why}, so nothing was tested. Check the rights and the rules. Counts: ${JSON.stringify(counts)}`;
    throw new HearsayError('InvalidOption', text, { counts });
  }
  return { runs, seed: first, counts, excused: excusedIn(Object.entries(counts)) };
}

async function play(world: Player, story: readonly Step[]): Promise<Failed | undefined> {
  try {
    await catchingRejections(() => world.run(story));
    return undefined;
  } catch (error) {
    const failure =
      error instanceof SimulationFailure
        ? error
        : new SimulationFailure('Threw', `A task threw ${String(error)}`, error);
    return { story, failure, lines: world.lines };
  }
}

/** Returns a shorter story that fails in the same way. */
async function shrunk(newWorld: () => Player, failed: Failed): Promise<Failed> {
  let best = failed;
  for (let tries = 0, length = Infinity; best.story.length < length; ) {
    length = best.story.length;
    const search = fewerSteps(best.story);
    for (let next = search.next(); next.done !== true && tries++ < TRIES_MAX; ) {
      const candidate = await play(newWorld(), next.value);
      const isSame =
        candidate?.failure.code === failed.failure.code && candidate.failure.knownFault === failed.failure.knownFault;
      if (isSame) best = candidate;
      next = search.next(isSame);
    }
  }
  return best;
}

function errorOf(seed: number, { story, failure, lines }: Failed): HearsayError {
  const replay = story.map(({ number }) => number);
  const again = `To run this story again, pass { seed: ${seed}, runs: 1, replay: [${replay.join(', ')}] }.`;
  const { code, knownFault, message, cause } = failure;
  const known = knownFault
    ? ` The known fault ${knownFault} can explain this. See docs/reference/KNOWN-FAULTS.md.`
    : '';
  const text = `${message}${known}\n\n${lines.join('\n')}\n\n${again}`;
  const facts = { seed, replay, violation: code, ...(knownFault && { knownFault }) };
  return new HearsayError('InvariantViolated', text, facts, cause);
}
