/** Inspection of records with very many dots: each response is bounded, and says what it leaves out. */
import { describe, expect, it } from 'vitest';
import { Clock } from '../../../../crdts/causality/clock.ts';
import { keyPrefix, type Path, typed } from '../../../../crdts/encoding/path.ts';
import type { Entry } from '../../../../crdts/records/record.ts';
import { encodeValue } from '../../../../crdts/types/register.ts';
import { encodeRuns, pathOfNode } from '../../../../src/core/cluster/node-record.ts';
import { differences } from '../../../../src/core/inspect/differences.ts';
import { explain } from '../../../../src/core/inspect/explain.ts';
import { find } from '../../../../src/core/inspect/find.ts';
import { pending } from '../../../../src/core/inspect/pending.ts';
import { ValueBudget } from '../../../../src/core/inspect/place.ts';
import type { Page } from '../../../../src/core/inspect/reports.ts';
import type { Subject } from '../../../../src/core/inspect/subject.ts';
import { actorOf, live, reset, times, tombstone } from '../../../support/replicas/flood.ts';
import { World } from '../../../support/replicas/wire.ts';

const REGISTER = typed(keyPrefix('k'), 'register');

function subjectWith(...records: (readonly [Path, Entry[]])[]): Subject {
  const world = new World();
  const { replica } = world.node('a');
  const sent = records.map(([path, entries]) => ({ path, entries, causalContext: null }));
  replica.engine.receive(sent, new Clock(), new Clock());
  return replica.subject(world.now());
}

const withMembers = (subject: Subject, count: number): Subject => ({
  ...subject,
  members: times(count, (i) => i.toString(16).padStart(32, '0')),
});

function pagesOf<Item>(read: (after: string | undefined) => Page<Item>): (readonly Item[])[] {
  let page = read(undefined);
  const pages = [page.items];
  while (page.next !== null) pages.push((page = read(page.next)).items);
  return pages;
}

describe('[LIMITS] explain', () => {
  const values = times(3_000, (i) => live(0, i + 1));

  it('lists the first 1,000 dots, the winner first, and counts all', () => {
    const [record] = explain(subjectWith([REGISTER, values]), 'k').items;
    expect(record).toMatchObject({ value: 3_000, dotCount: 3_000 });
    expect(record?.dots).toHaveLength(1_000);
    expect(record?.dots[0]).toMatchObject({ outcome: 'wins', value: 3_000 });
  });

  it('has no count if it lists every dot', () => {
    expect(explain(subjectWith([REGISTER, values.slice(0, 1_000)]), 'k').items[0]).not.toHaveProperty('dotCount');
  });

  it('lists fewer dots if each names thousands of members', () => {
    const page = explain(withMembers(subjectWith([REGISTER, values]), 2_000), 'k');
    expect(page.items[0]?.dotCount).toBe(3_000);
    expect(JSON.stringify(page).length).toBeLessThan(5 * 2 ** 20);
  });

  it('lists 1,000 of the chains that the resets of a counter have seen', () => {
    const chains = reset(times(2_000, (i) => [i + 1, 1]));
    const resets = [tombstone(0, 1, chains), tombstone(0, 2, chains)];
    const [record] = explain(subjectWith([typed(keyPrefix('k'), 'counter'), resets]), 'k').items;
    expect(record?.dots.map(({ seen, seenCount }) => [seen?.length, seenCount])).toEqual([
      [500, 2_000],
      [500, 2_000],
    ]);
  });

  it('truncates the name of a writer', () => {
    const runs = encodeRuns([{ actor: actorOf(0), sinceMs: 0, ended: 0 }]);
    const node = live(0, 1, encodeValue(['n'.repeat(100_000), 'leaf', runs, 1, 1, []]));
    const subject = subjectWith([pathOfNode('e'.repeat(32)), [node]], [REGISTER, [live(0, 2)]]);
    expect(explain(subject, 'k').items[0]?.dots[0]?.name).toBe('n'.repeat(64));
  });
});

describe('[LIMITS] the other reports', () => {
  it('find lists 1,000 versions of a record, and ends a page of such records early', () => {
    const versionsOf = (key: number): Entry[] => times(1_100, (i) => live(key, i + 1));
    const subject = subjectWith(
      ...times(20, (key) => [typed(keyPrefix(`${key}`), 'register'), versionsOf(key)] as const),
    );
    const pages = pagesOf((after) => {
      const search = find(subject, { what: 'conflicts', after });
      for (;;) {
        const step = search.next();
        if (step.done) return step.value;
      }
    });
    expect(pages.map((page) => page.length)).toEqual([14, 6]);
    for (const { versions, dots } of pages.flat()) expect([versions, dots?.length]).toEqual([1_100, 1_000]);
  });

  it('pending shortens a page whose tombstones wait for thousands of members', () => {
    const subject = withMembers(subjectWith([REGISTER, times(60, (i) => tombstone(0, i + 1))]), 2_000);
    const pages = pagesOf((after) => pending(subject, { after }));
    expect(pages.map((page) => page.length)).toEqual([25, 25, 10]);
    expect(pages.flat().map(({ n }) => n)).toEqual(times(60, (i) => i + 1));
  });

  it('differences continues after a page that had to end between two records', () => {
    const subject = subjectWith(
      [REGISTER, [live(0, 1), live(0, 2), live(0, 4)]],
      [typed(keyPrefix('other'), 'register'), [live(0, 3)]],
    );
    const pages = pagesOf((after) => differences(subject, new Clock(), { after }, new ValueBudget(0)));
    expect(pages.map((page) => page.flatMap(({ dots }) => dots.map(({ n }) => n)))).toEqual([[1, 2], [3], [4]]);
  });
});
