/** Members with a stock whose shares are known, for the tests of its routes, commands and console. */
import type { Store } from '../../../src/index.ts';
import { openMember } from './spaces.ts';
import { until } from '../stores.ts';

export interface Shop {
  readonly till: Store;
  /** What the cellar held when it stopped. */
  readonly lost: number;
  readonly cellar: string;
}

/** Opens the members till and cellar, shares 10 teapots between them, and stops the cellar. */
export async function shopWithLostMember(): Promise<Shop> {
  const till = await openMember({ name: 'till', listen: { port: 0 } });
  const cellar = await openMember({ name: 'cellar' }, [till]);
  await Promise.all([till.ready(), cellar.ready()]);
  const { holder } = cellar.stock('teapot');
  await till.with({ w: 'all' }).batch(() => {
    till.stock('teapot').add(10);
    till.stock('teapot').give(holder, 5);
  });
  // A member that closes keeps only what it has reserved.
  await cellar.stock('teapot').reserve(5);
  await cellar.close();
  await until(() => till.status().links.length === 0);
  return { till, cellar: holder, lost: till.stock('teapot').shares()[holder] ?? 0 };
}

/** Writes the ledger line that arrives when the cellar returns after it has sold `amount` unseen. */
export async function sellUnseen({ till, cellar }: Shop, amount: number): Promise<void> {
  await till.map('teapot').field(`~stock:1:${cellar}-`).counter().add(amount);
}
