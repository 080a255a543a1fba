/** The limits on refused writes: on members, where users share them, and on the device. */
import { expect, test } from 'vitest';
import { fromByteString, toByteString } from '../../../../crdts/encoding/bytes.ts';
import { actorFrom } from '../../../../crdts/causality/dot.ts';
import { type Edit, Engine } from '../../../../crdts/engine/engine.ts';
import { MemoryStore } from '../../../../crdts/ordered/memory.ts';
import { endOfPrefix, keyPrefix, type Path, typed } from '../../../../crdts/encoding/path.ts';
import { encodeValue, overwrite } from '../../../../crdts/types/register.ts';
import { idOf, noticesOf, type RefusedBatch } from '../../../../src/core/cluster/notices.ts';
import { refusedAt } from '../../../../src/core/replica/outcomes/notice-reading.ts';
import { RefusalInbox } from '../../../../src/core/replica/outcomes/refusal-inbox.ts';
import { NOTE_MS } from '../../../../src/core/replica/rules/compensation/compensation-notes.ts';
import { Notices } from '../../../../src/core/replica/rules/notifying/notices.ts';
import { REFUSAL_STATE, REFUSED, refusalsIn, stateIn } from '../../../../src/core/replica/outcomes/stored-refusals.ts';
import { findingsIn } from '../../../support/storage/findings.ts';

const nodeOf = (leaf: number): string => `${leaf}`.padStart(32, '0');

/** A member that has room for `count` small notices. */
class Member {
  readonly engine = new Engine(new MemoryStore());
  readonly #count: number;
  wallMs = 0;
  notices: Notices;

  constructor(count: number) {
    this.#count = count;
    this.engine.begin(actorFrom(new Uint8Array(8).fill(1)));
    this.notices = this.restart();
  }

  restart(): Notices {
    const { engine } = this;
    const write = (edit: Edit): void => {
      engine.apply(edit, 1_000 * ++this.wallMs);
      this.notices.changed(edit.path, engine.read(edit.path));
    };
    const features = { isListedInNotice: () => true };
    const parts = { engine, features, write, wallMs: () => this.wallMs, linksTo: () => [], announce: () => {} };
    return (this.notices = new Notices(parts, this.#count * 4_096));
  }

  /** Without `isWhole`, it stores the notice of a single record, as earlier releases did. */
  refuse(leaf: number, user: string, isWhole = true): void {
    const n = ++this.wallMs;
    const path = typed(keyPrefix(`key ${n}`), 'register');
    const actor = actorFrom(new Uint8Array(8).fill(2));
    const added = [{ actor, n, time: n, kind: 'live', body: encodeValue(n), expires: 0 }] as const;
    const token = { id: `${leaf}`, user, mode: 'write', prefixes: [''], expiresMs: null } as const;
    const refusal = { path, key: 'a', reason: 'No.' };
    if (isWhole) return this.notices.add(nodeOf(leaf), [{ path, before: [], after: added, added }], refusal, token);
    const notice = {
      key: `key ${n}`,
      fields: [],
      type: 'register',
      value: n,
      reason: 'No.',
      atMs: n,
      batchSize: 1,
      user,
    };
    const edit = overwrite(noticesOf(nodeOf(leaf)) + idOf(n, { actor, n }), encodeValue(notice), n + NOTE_MS);
    this.engine.apply(edit, 1_000 * ++this.wallMs);
    this.notices.changed(edit.path, this.engine.read(edit.path));
    this.notices.sweep();
  }

  batchesFor(leaf: number): RefusedBatch[] {
    const prefix: Path = noticesOf(nodeOf(leaf));
    return [...this.engine.records(prefix, endOfPrefix(prefix))].flatMap(
      ([path]) => refusedAt(this.engine, path) ?? [],
    );
  }
}

test.each([
  [false, false],
  [false, true],
  [true, false],
  [true, true],
])('a user with many leaves displaces only her own notices; restarting: %s, summaries: %s', (isRestarting, isNew) => {
  const member = new Member(4);
  const users = ['bob', 'ann', 'ann', 'ann', 'ann', 'ann', 'ann', 'eve'];
  for (const [leaf, user] of users.entries()) {
    if (isRestarting) member.restart();
    member.refuse(leaf, user, isNew);
  }
  const dropped = isNew ? [true] : [];
  expect([...users.keys()].map((leaf) => member.batchesFor(leaf).map(({ records }) => records[0]?.isDropped))).toEqual([
    [false],
    ...Array.from({ length: 4 }, () => dropped),
    ...Array.from({ length: 3 }, () => [false]),
  ]);
});

test('the old notices of an absent leaf become one summary, which stays and counts them all', () => {
  const member = new Member(100);
  for (let turn = 1; turn <= 2; turn++) {
    for (let n = 0; n < 3; n++) member.refuse(0, 'ann');
    member.wallMs += 2 * NOTE_MS;
    member.notices.sweep();
    const batches = member.batchesFor(0);
    expect(batches).toMatchObject([
      { batchCount: 3 * turn, missingCount: 3 * turn - 1, records: [{ isDropped: true }] },
    ]);
    expect(batches[0]?.dots.dotCount).toBe(3 * turn);
  }
});

test('a full device keeps the latest refusals, and counts the others', () => {
  const member = new Member(1_000);
  const { engine } = member;
  const inbox = new RefusalInbox({ engine, batch: () => 0 }, 2_000);
  for (let n = 0; n < 40; n++) {
    member.refuse(0, 'ann');
    inbox.open();
  }
  const [summary, ...kept] = refusalsIn(engine.store);
  expect(stateIn(engine.store).bytes).toBeLessThanOrEqual(2_000);
  expect(kept.length).toBeGreaterThan(5);
  expect(kept.filter(({ isDropped }) => isDropped)).toEqual([]);
  expect(summary).toMatchObject({ isDropped: true, missingCount: 39 - kept.length, batchCount: 40 - kept.length });
});

test('corruption on the device is reported, and the other refusals are kept', () => {
  const member = new Member(1_000);
  const { store } = member.engine;
  const inbox = new RefusalInbox({ engine: member.engine, batch: () => 0 });
  const corruptCount = (): number => findingsIn(store).filter(({ what }) => what === 'unsaved-unreadable').length;
  for (let n = 0; n < 3; n++) member.refuse(0, 'ann');
  inbox.open();
  const ids = Array.from(refusalsIn(store), ({ id }) => id);
  expect(corruptCount()).toBe(0);
  for (const key of [REFUSED + ids[2], REFUSAL_STATE]) store.put(key, (store.get(key) as Uint8Array).slice(0, -1));
  expect(corruptCount()).toBe(2);
  expect(Array.from(refusalsIn(store), ({ isDropped }) => isDropped)).toEqual([false, false, true]);
  inbox.change(ids.slice(2), []);
  expect([corruptCount(), Array.from(refusalsIn(store), ({ id }) => id)]).toEqual([0, ids.slice(0, 2)]);
});

const DAMAGE: Record<string, (body: Uint8Array) => Uint8Array> = {
  'cannot be decoded': (body) => body.slice(0, -1),
  'is another kind of value': () => encodeValue(7),
  'has a changed batch': (body) => fromByteString(toByteString(body).replaceAll('key 1', 'kez 1')),
};

test.each([
  ...Object.keys(DAMAGE).map((name) => [name, true] as const),
  ['cannot be decoded', false] as const,
  ['is another kind of value', false] as const,
])('a notice that %s counts as a refusal without content; whole batches: %s', (name, isNew) => {
  const member = new Member(100);
  const { engine } = member;
  for (let n = 0; n < 2; n++) member.refuse(0, 'ann', isNew);
  for (const [path, { entries }] of [...engine.records(noticesOf(nodeOf(0)), endOfPrefix(noticesOf(nodeOf(0))))].slice(
    0,
    1,
  ))
    for (const { body, time } of entries) engine.apply(overwrite(path, DAMAGE[name]?.(body) ?? body, 0), time);

  new RefusalInbox({ engine, batch: () => 0 }).open();
  expect(Array.from(refusalsIn(engine.store), ({ isDropped }) => isDropped)).toEqual([true, false]);

  member.restart().sweep();
  expect(member.batchesFor(0)).toHaveLength(2);
  member.wallMs += 2 * NOTE_MS;
  member.notices.sweep();
  expect(member.batchesFor(0)).toMatchObject([{ batchCount: isNew ? 2 : 1 }]);
});
