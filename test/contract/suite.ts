/** Runs every feature in some places. Where a feature does not work, it checks the declared error instead. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { tidy } from '../support/stores.ts';
import { AGREEMENT } from './agreement.ts';
import { APP } from './app.ts';
import { DATA } from './data.ts';
import { gapOf, type Scene } from './feature.ts';
import { FEED } from './feed.ts';
import { FILES } from './files.ts';
import { OPERATIONS } from './operations.ts';
import { type Cluster, openContractCluster, type Place, SPACE } from './places.ts';
import { RULES } from './rules.ts';

export const FEATURES = [...DATA, ...APP, ...FILES, ...RULES, ...AGREEMENT, ...FEED, ...OPERATIONS];

/** Declares the tests for `places`, which share one cluster. */
export function testFeaturesIn(places: readonly Place[]): void {
  let cluster: Promise<Cluster> | undefined;
  let sceneCount = 0;

  afterAll(tidy);

  // The checks mostly wait for messages, so several places run at once. Those of one place run in turn.
  describe.concurrent.each(places.map((place) => [place.name, place] as const))('%s', (_, place) => {
    let sceneAt: (p: string) => Scene;
    beforeAll(async () => {
      const members = await (cluster ??= openContractCluster());
      const opened = await place.open(members);
      const witness = place.isInSpace ? await members.other.space(SPACE) : members.other;
      const holder = place.isInSpace ? await members.holder.space(SPACE) : members.holder;
      sceneAt = (p) => ({ ...opened, place, p, witness, holder, openWith: (rights) => place.open(members, rights) });
    });

    for (const feature of FEATURES) {
      const gap = gapOf(feature, place);
      test(feature.name.replaceAll(/\[(.*?)\]\(.*?\)/g, '$1') + (gap ? ' (not here)' : ''), {
        concurrent: false,
      }, async () => {
        const scene = sceneAt(`t${++sceneCount}/`);
        if (gap === undefined) return feature.check(scene);
        if (typeof gap.instead === 'function') return gap.instead(scene);
        await expect(feature.check(scene)).rejects.toMatchObject({ code: gap.instead });
      });
    }
  });
}
