/**
 * Runs every feature in every place. Where a feature does not work, it checks the declared error instead.
 * After changing a declaration, update the manual with `npx vitest run test/contract -u -t manual`.
 */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { tidy } from '../support/stores.ts';
import { AGREEMENT } from './agreement.ts';
import { APP } from './app.ts';
import { DATA } from './data.ts';
import { gapOf, type Scene } from './feature.ts';
import { type Cluster, type Local, type Opened, openContractCluster, PLACES } from './places.ts';
import { supportPage } from './table.ts';

const FEATURES = [...DATA, ...APP, ...AGREEMENT];

let cluster: Promise<Cluster> | undefined;
let sceneCount = 0;

afterAll(tidy);

describe.each(PLACES)('$name', (place) => {
  let opened: Opened;
  beforeAll(async () => {
    opened = await place.open(await (cluster ??= openContractCluster()));
  });

  for (const feature of FEATURES) {
    const gap = gapOf(feature, place);
    test(feature.name.replaceAll(/\[(.*?)\]\(.*?\)/g, '$1') + (gap ? ' (not here)' : ''), async () => {
      const scene: Scene = { ...opened, here: (opened.local ?? opened.remote) as Local, p: `t${++sceneCount}/` };
      if (gap === undefined) return feature.check(scene);
      if (typeof gap.instead === 'function') return gap.instead(scene);
      await expect(feature.check(scene)).rejects.toMatchObject({ code: gap.instead });
    });
  }
});

test("the manual's table is that of this suite", async () => {
  await expect(supportPage(FEATURES, PLACES)).toMatchFileSnapshot('../../docs/reference/SUPPORT.md');
});
