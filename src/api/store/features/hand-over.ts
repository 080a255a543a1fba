/**
 * Makes a member's `close` wait until its shares of stocks are with the members that stay. The wait is short, because a
 * peer may be slow or cut off. src/core/replica/stock/stopping.ts has the exchange with those members.
 */
import type { Stopping } from '../../../core/replica/stock/stopping.ts';
import type { LocalSpace } from '../space/local-space.ts';
import { RETURN_MS } from '../space/local-stocks.ts';

/** How much of `RETURN_MS` a closing member waits for the `staying` messages. A member that sees another one missing sends none. */
const ANSWER_MS = 1_500;

/**
 * Gives the shares in one space to the other members if they all stay, and waits a moment until one has the gifts. Returns
 * undefined if there is nothing to do. Never rejects.
 */
export function handOverShares(space: LocalSpace): Promise<void> | undefined {
  const { node } = space;
  const { stopping } = space.replica.stocks;
  if (node.state !== 'open' || !stopping?.canHandOver) return undefined;
  return handOver(space, stopping, AbortSignal.timeout(RETURN_MS)).catch(() => {
    if (node.state === 'open') node.change((replica, at) => replica.withStocks(at, () => stopping.abandon()));
  });
}

async function handOver({ node, host }: LocalSpace, stopping: Stopping, signal: AbortSignal): Promise<void> {
  const { stocks } = host;
  const { engine } = node.subject();
  const before = engine.clock.clone();
  node.change((replica, at) => replica.withStocks(at, () => stopping.begin(at.monoMs)));
  await stocks.until(() => stopping.state !== 'asking', AbortSignal.timeout(ANSWER_MS));
  // A peer may have given this member a share before it received `stopping`. That share leads back to `giving`.
  do {
    await stocks.until(() => stopping.state !== 'giving', signal);
    const { actor } = engine;
    if (actor === null) return;
    // These are all events that this member has written since the hand-over began. They include its gifts.
    const first = before.max(actor) + 1;
    const dots = Array.from({ length: engine.clock.max(actor) - first + 1 }, (_, at) => ({ actor, n: first + at }));
    if (dots.length === 0) return;
    const isAlone = stocks.until(() => stopping.state === 'alone', signal);
    // This member counts as one of the two copies. Stop waiting if no other member is left.
    await Promise.race([node.quorum.replicate(dots, { copies: 2, signal }), isAlone]);
  } while (stopping.state === 'giving');
}
