/** In the build for browsers, a copy of a row knows the version that it was made from. */
import { describe, expect, test } from 'vitest';
import { findBrowser } from '../../../support/browser/browser.ts';
import { bundledSite } from '../../../support/browser/bundled-site.ts';
import type { Results } from '../../../support/browser/whole-row-page.ts';
import { afterEachTidy } from '../../../support/stores.ts';

afterEachTidy();

/** The global of the page. */
declare const results: Promise<Results>;

describe.skipIf(findBrowser() === undefined)('a form beside a live list', () => {
  const site = bundledSite('test/support/browser/whole-row-page.ts', {});

  test('saves only what its user has changed', async () => {
    const page = await site.newPage();
    const { stale, unchanged, takenBack, fresh, copied, keys } = await page.evaluate(() => results);
    expect(stale).toEqual({ id: 't', title: 'Mend', done: true, votes: 4, tags: ['new', 'urgent'] });
    expect(unchanged).toEqual(stale);
    expect(takenBack).toEqual({ ...stale, title: 'Roof' });
    expect(fresh).toEqual({ ...stale, title: 'Again', done: false });
    expect(copied).toEqual({ ...fresh, id: 'other' });
    expect(keys).toEqual(['id', 'title', 'done', 'votes', 'tags']);
  });
});
