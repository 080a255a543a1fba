/**
 * Law 15: after a restore, once the devices are back, the cluster ends as if it had only restarted.
 *
 * It needs no oracle. A story (story.ts) is played twice. Once the members restart from their disks, and once they are
 * restored from an earlier backup. The two ends must be equal (facts.ts).
 *
 * Known limit: a device may return before the others have brought back what its unsent writes are judged on. If those writes
 * then get other verdicts, that is excused as F138, and the ends are not compared. Each run must still converge.
 */
import { excuseOf } from '../../kit/excuses.ts';
import { SimulationFailure } from '../../kit/failure.ts';
import { violation } from '../laws.ts';
import type { App } from '../options.ts';
import type { PageCode } from '../world.ts';
import { differenceOf, differing } from './facts.ts';
import type { Way } from './members.ts';
import { type Outcome, Run } from './run.ts';
import { Stage } from './stage.ts';
import type { TwinStep } from './story.ts';

export { twinStoryOf } from './story.ts';

export class Twins {
  readonly #newStage: () => Stage;
  /** That of the latest run. */
  #stage: Stage;

  constructor(app: App, seed: number, page: PageCode | undefined) {
    this.#newStage = () => new Stage(app, seed, page);
    this.#stage = this.#newStage();
  }

  get lines(): readonly string[] {
    return this.#stage.lines;
  }

  get counts(): ReadonlyMap<string, number> {
    return this.#stage.counts;
  }

  /** Rejects with the first failure. */
  async run(story: readonly TwinStep[]): Promise<void> {
    const play = (way: Way): Promise<Outcome> => new Run((this.#stage = this.#newStage()), way).play(story);
    const restarted = await play('restart');
    const restored = await play('restore');
    const drift = differenceOf(restored.before, restarted.before, 'in the first run');
    if (drift !== undefined) {
      const text = `The story played differently the second time. The app must take all randomness from \`random\`.${drift}`;
      throw new SimulationFailure('Unrepeatable', text);
    }
    const isDoubtful = (name: string): boolean => restarted.doubtful.has(name) || restored.doubtful.has(name);
    if (differing(restored.end, restarted.end).some(isDoubtful)) return this.#stage.note(null, excuseOf('F138'));
    const difference = differenceOf(restored.end, restarted.end, 'after a restart');
    if (difference !== undefined) throw violation(15, `In the end:${difference}`);
    this.#stage.note(null, 'restores compared');
  }
}
