/**
 * Law 15: after a restore, once the devices are back, the cluster ends as if it had only restarted.
 *
 * It needs no oracle. A story (story.ts) is played twice. Once the members restart from their disks, and once they are
 * restored from an earlier backup. The two ends must be equal (facts.ts).
 *
 * Every other story is played a third time, with a restore that opens no recovery window. The devices sync, and then the window
 * opens. That run must end in the same way, so no device may have erased anything meanwhile.
 *
 * Law 16 compares two restarts in the same way. In the second, users also delete rows and undo that (mistake.ts).
 *
 * Known limit of law 15: a device may return before the others have brought back what its unsent writes are validated on. If those writes
 * then get other validation results, that is excused as F138, and the ends are not compared. Each run must still converge.
 * A failure names F79 if lost members had refused a write to a row, and only the restored run keeps one of its values from the loss.
 */
import { excuseOf } from '../../kit/excuses.ts';
import { SimulationFailure } from '../../kit/failure.ts';
import { violation } from '../laws.ts';
import type { App } from '../options.ts';
import type { PageCode } from '../world.ts';
import { differenceOf, differing, type Facts } from './facts.ts';
import type { Way } from './members.ts';
import { withoutMarks } from './mistake.ts';
import { type Outcome, Run } from './run.ts';
import { Stage } from './stage.ts';
import type { TwinStep } from './story.ts';

export { mistakeStoryOf, twinStoryOf } from './story.ts';

export class Twins {
  readonly #newStage: () => Stage;
  readonly #ways: readonly Way[];
  /** That of the latest run. */
  #stage: Stage;

  constructor(app: App, seed: number, page: PageCode | undefined) {
    this.#newStage = () => new Stage(app, seed, page);
    this.#ways = seed % 2 === 0 ? ['restore'] : ['restore', 'plain restore'];
    this.#stage = this.#newStage();
  }

  get lines(): readonly string[] {
    return this.#stage.lines;
  }

  get counts(): ReadonlyMap<string, number> {
    return this.#stage.counts;
  }

  /** Rejects with the first failure. */
  run(story: readonly TwinStep[]): Promise<void> {
    return this.#stage.app.scenario === 'mistake' ? this.#compareMistakes(story) : this.#compareRestore(story);
  }

  #play(way: Way, story: readonly TwinStep[]): Promise<Outcome> {
    return new Run((this.#stage = this.#newStage()), way).play(story);
  }

  async #compareRestore(story: readonly TwinStep[]): Promise<void> {
    const restarted = await this.#play('restart', story);
    for (const way of this.#ways) this.#compareEnds(restarted, await this.#play(way, story));
  }

  #compareEnds(restarted: Outcome, restored: Outcome): void {
    checkRepeated(restarted, restored);
    const isRefusedInDoubt = ({ lateRefusals }: Outcome, { doubtful }: Outcome, name: string): boolean =>
      lateRefusals.has(name) && doubtful.has(lateRefusals.get(name) as string);
    // In the last case, the restored cluster has accepted a write, perhaps because it lacked what forbids it.
    const isDoubtful = (name: string): boolean =>
      isRefusedInDoubt(restarted, restarted, name) ||
      isRefusedInDoubt(restored, restored, name) ||
      (restored.isBackupStale && isRefusedInDoubt(restarted, restored, name));
    const names = differing(restored.end, restarted.end);
    if (names.some(isDoubtful)) return this.#stage.note(null, excuseOf('F138'));
    const difference = differenceOf(restored.end, restarted.end, 'after a restart');
    const isRewritten = names.some(
      (name) => restored.rewritten.has(name) && restored.rewritten.get(name) === restored.end.get(name),
    );
    if (difference !== undefined) throw violation(15, `In the end:${difference}`, isRewritten ? 'F79' : undefined);
    this.#stage.note(null, 'restores compared');
  }

  async #compareMistakes(story: readonly TwinStep[]): Promise<void> {
    const plain = await this.#play(
      'restart',
      story.filter(({ type }) => type !== 'mistake'),
    );
    const mistaken = await this.#play('restart', story);
    checkRepeated(plain, mistaken);
    const endOf = ({ end }: Outcome): Facts => withoutMarks(end, mistaken.mistakes);
    const difference = differenceOf(endOf(mistaken), endOf(plain), 'without those deletes');
    if (difference !== undefined) throw violation(16, `In the end:${difference}`);
  }
}

function checkRepeated(first: Outcome, second: Outcome): void {
  const drift = differenceOf(second.before, first.before, 'in the first run');
  if (drift === undefined) return;
  const text = `The story played differently the second time. The app must take all randomness from \`random\`.${drift}`;
  throw new SimulationFailure('Unrepeatable', text);
}
