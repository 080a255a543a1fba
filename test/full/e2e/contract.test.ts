/**
 * Every feature in the places that test/quick/bundle/features.test.ts leaves out.
 * After changing a declaration, update the manual with `npx vitest run test/full/e2e/contract.test.ts -u -t manual`.
 */
import 'fake-indexeddb/auto';
import { expect, test } from 'vitest';
import { WebSocket } from 'ws';
import { PLACES, QUICK_PLACES } from '../../contract/places.ts';
import { FEATURES, testFeaturesIn } from '../../contract/suite.ts';
import { supportPage } from '../../contract/table.ts';
import { fakeLocalStorage } from '../../support/browser/local-storage.ts';
import { FakeLocks } from '../../support/browser/locks.ts';

Object.assign(globalThis, { localStorage: fakeLocalStorage(), WebSocket });
Object.defineProperty(globalThis, 'navigator', { value: { locks: new FakeLocks() }, configurable: true });

testFeaturesIn(PLACES.filter((place) => !QUICK_PLACES.includes(place)));

test("the manual's table is that of this suite", async () => {
  await expect(supportPage(FEATURES, PLACES)).toMatchFileSnapshot('../../../docs/reference/SUPPORT.md');
});
