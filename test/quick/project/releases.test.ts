/** Holds the changelog to test/fixtures/releases.json, the one list of released commits. */
import { RELEASE } from '../../../src/runtime/options/release.ts';
import { expect, test } from 'vitest';
import RELEASED from '../../fixtures/releases.json' with { type: 'json' };
import { textAt } from '../../support/reference/known-faults.ts';

const { version } = JSON.parse(textAt('package.json')) as { version: string };
const released = Object.entries(RELEASED).map(([name, commit]) => ({ name, commit: commit.slice(0, 7) }));
// A commit cannot name itself, so the current version may have none yet.
const newestFirst = [...released, ...(version in RELEASED ? [] : [{ name: version, commit: '' }])].toReversed();

test('the changelog lists each release with its commit', () => {
  const [table = ''] = /^\| release +\| commit .*(\n\|.*)+/m.exec(textAt('CHANGELOG.md')) ?? [];
  const rows = Array.from(table.matchAll(/^\| (\d\S*) +\| (?:`(\w+)`)?/gm), ([, name, commit = '']) => ({
    name,
    commit,
  }));
  expect(rows).toEqual(newestFirst);
});

test('the changelog has a section for this release, and for no other', () => {
  const sections = Array.from(textAt('CHANGELOG.md').matchAll(/^## (\d.*)/gm), ([, name]) => name);
  expect(sections).toEqual(newestFirst.slice(0, 1).map(({ name }) => name));
});

test('a node states the version of the package to its peers', () => {
  expect(RELEASE).toBe(version);
});
