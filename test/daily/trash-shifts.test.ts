/** The purge among real members that are on in shifts. A never meets C, and each shift is an hour later by the wall clock. */
import { afterEach, describe, expect, test, vi } from 'vitest';
import { keyPrefix } from '../../crdts/encoding/path.ts';
import { collection, defineCollection, ref, rowRules } from '../../src/app/collections/index.ts';
import { GRACE_MS } from '../../src/core/replica/trash/purger.ts';
import { generateKey, issueToken, type Store } from '../../src/index.ts';
import { engineOf } from '../../src/testing/app/ledger.ts';
import { idPathOf } from '../../src/testing/app/stored-marks.ts';
import { openLeaf, openMember } from '../support/features/files.ts';
import { spacesOption } from '../support/features/spaces.ts';
import { afterEachTidy, codeThrown, temporaryDir, until } from '../support/stores.ts';

afterEachTidy();
afterEach(() => void vi.restoreAllMocks());

const HOUR_MS = 3_600_000;
const SHIFTS_MAX = 40;
const key = generateKey();
const projects = defineCollection('projects', { name: '' }, { trash: { retentionMs: HOUR_MS } });
const tasks = defineCollection('tasks', { project: ref(projects, { onDelete: 'cascade' }) });
const comments = defineCollection('comments', { task: ref(tasks, { onDelete: 'cascade' }) });
const yes = (): true => true;
const allowed = { insert: yes, update: yes, delete: yes };
const validate = [rowRules(projects, allowed), rowRules(tasks, allowed), rowRules(comments, allowed)];
const pace = { checkMs: 200, sweepMs: 50 };
const realNow = Date.now;
const urlOf = ({ port }: Store): string => `ws://127.0.0.1:${port}`;

class Office {
  /** The members that are on, and their data. */
  members: Store[] = [];
  data: Store[] = [];
  readonly #dirs = new Map(['a', 'b', 'c'].map((name) => [name, temporaryDir()]));
  readonly #space: string | undefined;
  #aheadMs = 0;
  #shiftCount = 0;

  constructor(space?: string) {
    this.#space = space;
    vi.spyOn(Date, 'now').mockImplementation(() => realNow() + this.#aheadMs);
  }

  /** All three members get the projects p and q with their children. */
  async fill(): Promise<void> {
    await this.#start('abc');
    if (this.#space !== undefined) await this.members[0]!.spaces.enable({ copies: 'all' });
    await this.#load();
    const store = this.data[0]!;
    for (const id of ['p', 'q']) {
      void collection(store, projects).insert({ id, name: id });
      void collection(store, tasks).insert({ id, project: id });
      void collection(store, comments).insert({ id, task: id });
    }
    await until(() => this.data.every((each) => each.has('comments/q')));
  }

  async shift(names = this.#shiftCount % 2 === 0 ? 'ab' : 'bc'): Promise<void> {
    expect(++this.#shiftCount).toBeLessThan(SHIFTS_MAX);
    for (const member of this.members) await member.close();
    this.#aheadMs += HOUR_MS;
    await this.#start(names);
    await this.#load();
    // An idle space would connect its holders only after many sweeps.
    if (this.#space !== undefined) await this.data[0]!.refresh('projects/p', { r: names.length });
    // Members report their times less often than they sweep. So each has looked at its trash after it has heard the other.
    await this.#hear();
    await this.#hear();
  }

  /** Lets the grace period pass, and runs shifts until the members store only these rows. */
  async purgeDownTo(keys: string): Promise<void> {
    // Each member counts that period from when it gets the purge.
    for (const names of ['ab', 'bc']) await this.shift(names);
    this.#aheadMs += GRACE_MS;
    const isMissed = (store: Store): boolean =>
      store.status().members.some(({ peer }) => peer?.state === 'suspect' || peer?.state === 'down');
    do {
      await this.shift();
      // The holder of a named space counts as away only once it is suspected.
      if (this.#space !== undefined) await until(() => this.members.every(isMissed));
      if (this.#space !== undefined) await this.data[0]!.refresh('projects/p', { r: 2 });
      await this.#hear();
    } while (this.stored().some((each) => each !== keys));
  }

  async #start(names: string): Promise<void> {
    this.members = [];
    for (const name of names) {
      const options = { name, key, validate, pace, dir: this.#dirs.get(name)!, spaces: spacesOption() };
      this.members.push(
        await openMember({ ...options, ...(name !== names[0] && { join: [urlOf(this.members[0]!)] }) }),
      );
    }
    await this.#hear();
  }

  async #load(): Promise<void> {
    const space = this.#space;
    this.data = (await Promise.all(this.members.map(async (each) => (space ? each.space(space) : each)))) as Store[];
  }

  #hear(): Promise<void> {
    const nowMs = Date.now();
    const heardBy = (store: Store): number =>
      store.status().members.filter(({ peer }) => (peer?.heardMs ?? 0) >= nowMs).length;
    return until(() => this.members.every((store) => heardBy(store) === this.members.length - 1));
  }

  /** The rows that each member stores, with the deleted ones. */
  stored(): string[] {
    const isStored = (store: Store, row: string): boolean =>
      engineOf(store)
        .read(idPathOf(keyPrefix(row)))
        .entries.some(({ kind }) => kind === 'live');
    return this.data.map((store) =>
      ALL.split(',')
        .filter((row) => isStored(store, row))
        .join(),
    );
  }
}

const ALL = 'comments/p,comments/q,projects/p,projects/q,tasks/p,tasks/q';
const ONLY_Q = 'comments/q,projects/q,tasks/q';
const isListed = (store: Store): boolean => collection(store, projects).trashed.get().length > 0;

describe('among members that are never all on', { timeout: 400_000 }, () => {
  test.each([undefined, 'team'])('a row is closed, and then erased with its children (space: %s)', async (space) => {
    const office = new Office(space);
    await office.fill();
    await collection(office.data[0]!, projects).delete('p');
    await until(() => office.data.every(isListed));
    while (isListed(office.data[0]!)) await office.shift();
    const store = office.data[0]!;
    expect([office.stored()[0], codeThrown(() => collection(store, projects).restore('p'))]).toEqual([ALL, 'NotFound']);
    await office.purgeDownTo(ONLY_Q);
  });

  test('a purge by hand removes the children after the grace period', async () => {
    const office = new Office();
    await office.fill();
    await office.shift('ab');
    await collection(office.data[0]!, projects).delete('p');
    await collection(office.data[0]!, projects).purge('p');
    await office.shift('ab');
    expect(office.stored()[0]).toBe(ALL.replace('projects/p,', ''));
    await office.purgeDownTo(ONLY_Q);
  });

  test('a new row stays whose id was closed concurrently', async () => {
    const office = new Office();
    await office.fill();
    for (const id of ['p', 'q']) await collection(office.data[0]!, projects).delete(id);
    await until(() => office.data.every((store) => collection(store, projects).trashed.get().length === 2));
    for (const names of ['c', 'ac', 'c']) await office.shift(names);
    await collection(office.data[0]!, projects).insert({ id: 'q', name: 'new' });
    do await office.shift('ab');
    while (isListed(office.data[0]!));

    await office.purgeDownTo('projects/q');
    expect(office.data.map((store) => collection(store, projects).query().ids.get())).toEqual([['q'], ['q']]);
  });

  test('a restore stands that a member accepts after it was last heard, and so does that of a device in the grace period', async () => {
    const office = new Office();
    await office.fill();
    for (const id of ['p', 'q']) await collection(office.data[0]!, projects).delete(id);
    await until(() => office.data.every((store) => collection(store, projects).trashed.get().length === 2));
    const token = issueToken(key, { user: 'ann', write: [''], ttlMs: 20 * HOUR_MS });
    const device = { dir: temporaryDir(), storage: undefined, token };
    await (await openLeaf(urlOf(office.members[0]!), device)).close();
    await office.shift('c');
    await office.shift('ac');
    await office.shift('c');
    await collection(office.data[0]!, projects).restore('q');
    do await office.shift('ab');
    while (isListed(office.data[0]!));

    const ann = await openMember({ ...device, role: 'leaf', listen: undefined, join: [] });
    await collection(ann, projects).restore('p');
    await ann.close();
    await openLeaf(urlOf(office.members[0]!), device);
    await until(() => office.data.every((store) => store.has('comments/p')));

    await office.purgeDownTo(ALL);
    expect(collection(office.data[0]!, comments).query().ids.get()).toEqual(['p', 'q']);
  });
});
