/**
 * Runs every feature in every place. Where a feature does not work, it checks the declared error instead.
 * After changing a declaration, update the manual with `npx vitest run test/full/e2e/contract.test.ts -u -t manual`.
 */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { tidy } from '../../support/stores.ts';
import { AGREEMENT } from '../../contract/agreement.ts';
import { APP } from '../../contract/app.ts';
import { DATA } from '../../contract/data.ts';
import { gapOf, type Scene } from '../../contract/feature.ts';
import { FEED } from '../../contract/feed.ts';
import { FILES } from '../../contract/files.ts';
import { OPERATIONS } from '../../contract/operations.ts';
import { type Cluster, openContractCluster, PLACES, SPACE } from '../../contract/places.ts';
import { RULES } from '../../contract/rules.ts';
import { supportPage } from '../../contract/table.ts';

const FEATURES = [...DATA, ...APP, ...FILES, ...RULES, ...AGREEMENT, ...FEED, ...OPERATIONS];

let cluster: Promise<Cluster> | undefined;
let sceneCount = 0;

afterAll(tidy);

// The checks mostly wait for messages, so several places run at once. Those of one place run in turn.
describe.concurrent.each(PLACES.map((place) => [place.name, place] as const))('%s', (_, place) => {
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

test("the manual's table is that of this suite", async () => {
  await expect(supportPage(FEATURES, PLACES)).toMatchFileSnapshot('../../../docs/reference/SUPPORT.md');
});
