/** Every feature of the data API in the bundle that is shipped: on a member, on a leaf and through the HTTP client. */
import { expect, test } from 'vitest';
import { gapOf } from '../../contract/feature.ts';
import { QUICK_PLACES } from '../../contract/places.ts';
import { FEATURES, testFeaturesIn } from '../../contract/suite.ts';

testFeaturesIn(QUICK_PLACES);

test('each feature works in one of these places', () => {
  expect(FEATURES.filter((feature) => QUICK_PLACES.every((place) => gapOf(feature, place)))).toEqual([]);
});
