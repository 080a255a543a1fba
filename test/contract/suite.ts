/** Runs every feature in some places. Where a feature does not work, it checks the declared error instead. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { tidy } from '../support/stores.ts';
import { AGREEMENT } from './agreement.ts';
import { APP } from './app.ts';
import { CONNECTION } from './connection.ts';
import { DATA } from './data.ts';
import { DELETES } from './deletes.ts';
import { gapOf, type Scene } from './feature.ts';
import { FEED } from './feed.ts';
import { FILES } from './files.ts';
import { OPERATIONS } from './operations.ts';
import { openContractCluster, type Place, SPACE } from './places.ts';
import { RULES } from './rules.ts';
import { SEEDS } from './seeds.ts';
import { UNSENT } from './unsent.ts';

export const FEATURES = [DATA, APP, SEEDS, FILES, UNSENT, RULES, AGREEMENT, FEED, CONNECTION, OPERATIONS].flat();

/**
 * Declares the tests for `places`. Each place gets its own cluster, and they run in turn. All stores are in this process, and with
 * several places at once it can be too busy for a call to meet its default deadline.
 */
export function testFeaturesIn(places: readonly Place[]): void {
  let sceneCount = 0;

  describe.each(places.map((place) => [place.name, place] as const))('%s', (_, place) => {
    let sceneAt: (p: string) => Scene;
    beforeAll(async () => {
      const members = await openContractCluster();
      const opened = await place.open(members);
      const witness = place.isInSpace ? await members.other.space(SPACE) : members.other;
      const holder = place.isInSpace ? await members.holder.space(SPACE) : members.holder;
      sceneAt = (p) => ({
        ...opened,
        place,
        p,
        witness,
        holder,
        holderStore: members.holder,
        openWith: (rights) => place.open(members, rights),
      });
    });
    afterAll(tidy);

    for (const feature of [...FEATURES, ...DELETES]) {
      const gap = gapOf(feature, place);
      test(feature.name.replaceAll(/\[(.*?)\]\(.*?\)/g, '$1') + (gap ? ' (not here)' : ''), async () => {
        const scene = sceneAt(`t${++sceneCount}/`);
        if (gap === undefined) return feature.check(scene);
        if (typeof gap.instead === 'function') return gap.instead(scene);
        await expect(feature.check(scene)).rejects.toMatchObject({ code: gap.instead });
      });
    }
  });
}
