/** Processes that run the real consumer of a feed. They pick members at random, acknowledge late or never, and crash. */
import { feedOpener } from '../../../runtime/feed/consumer.ts';
import type { Feed, FeedBatch, FeedOptions } from '../../../runtime/feed/contract.ts';
import type { Random } from '../../kit/random.ts';
import { Machine } from '../machine.ts';
import type { World } from '../world.ts';
import { environmentOf } from './host.ts';
import { FEED, type Rig } from './rig.ts';

/** Where a consumer continues: after its last `ack`, or from its stored position, which it passes once or on demand. */
export type Resuming = 'ack' | 'position' | 'function';

/** A consumer may leave up to 100 batches unacknowledged. */
const SKIPPED_MAX = 20;

export class Consumers {
  /** Without it, each batch is handled and acknowledged at once. */
  isErratic = true;
  readonly #world: World;
  readonly #rig: Rig;
  readonly #random: Random;
  readonly #resuming: Resuming;
  readonly #running = new Set<Feed>();
  #isStopped = false;

  constructor(world: World, rig: Rig, resuming: Resuming) {
    this.#world = world;
    this.#rig = rig;
    this.#random = world.newRandom();
    this.#resuming = resuming;
  }

  /** Starts a process, and another one whenever it has ended. */
  start(): void {
    this.#world.timeline.spawn(async () => {
      while (!this.#isStopped) {
        await this.#run();
        await this.#world.sleep(this.isErratic ? this.#random.pick([0, 0, 50, 300, 1_500]) : 0);
      }
    });
  }

  /** Ends all processes, which start again. */
  async crash(): Promise<void> {
    this.#world.timeline.woke();
    await Promise.all(Array.from(this.#running, (feed) => feed.close()));
  }

  stop(): Promise<void> {
    this.#isStopped = true;
    return this.crash();
  }

  async #run(): Promise<void> {
    const [world, rig, random] = [this.#world, this.#rig, this.#random];
    const { timeline } = world;
    const environment = environmentOf(new Machine('consumer', timeline, world.newRandom()), timeline);
    const open = feedOpener({ open: (_, options) => rig.open(random.pick(world.members), options) }, environment);
    const from = { ack: undefined, position: rig.sink.position, function: () => rig.sink.position }[this.#resuming];
    const onError: FeedOptions['onError'] = ({ message }) => timeline.note(`the feed is interrupted: ${message}`);
    const feed = open(FEED, { ...rig.scope, from, onError, changesMax: random.pick([undefined, undefined, 1, 3]) });
    let skippedCount = 0;
    this.#running.add(feed);
    for await (const batch of feed) {
      const habit = this.isErratic
        ? random.weighted({ prompt: 10, slow: 3, late: 3, skip: 3, lose: 1, crash: 1 })
        : 'prompt';
      timeline.count(`consumer: ${habit}`);
      // It crashes before it has stored the batch, or after.
      if (habit === 'lose') break;
      const confirm = rig.apply(batch);
      if (habit === 'crash') break;
      if (habit === 'slow') await world.sleep(random.int(400));
      if (habit === 'skip' && ++skippedCount < SKIPPED_MAX) continue;
      skippedCount = 0;
      if (habit === 'late') timeline.spawn(() => world.sleep(random.int(400)).then(() => acknowledge(batch, confirm)));
      else await acknowledge(batch, confirm);
    }
    this.#running.delete(feed);
    timeline.note('the consumer ends');
  }
}

async function acknowledge(batch: FeedBatch, confirm: () => void): Promise<void> {
  if (await batch.ack()) confirm();
}
