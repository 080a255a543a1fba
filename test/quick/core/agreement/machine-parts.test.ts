import { describe, expect, it } from 'vitest';
import { Writer } from '../../../../crdts/encoding/bytes.ts';
import { Agreement } from '../../../../src/core/agreement/agreement.ts';
import { Lane } from '../../../../src/core/agreement/lane.ts';
import { SortedList } from '../../../../src/core/agreement/sorted-list.ts';
import { Timers } from '../../../../src/core/agreement/timers.ts';
import { Voter } from '../../../../src/core/agreement/voter.ts';
import { writeTableChanges } from '../../../../src/core/protocol/agreement-codec.ts';
import { CHANGES_MAX } from '../../../../src/core/protocol/agreement.ts';
import type { LeaseRow, RowChange, TableChanges } from '../../../../src/core/protocol/agreement.ts';
import { Random } from '../../../../src/testing/kit/random.ts';
import { Cluster } from '../../../support/agreement/machine-cluster.ts';

function framesOf(lane: Lane): Uint8Array[] {
  const frames: Uint8Array[] = [];
  for (let frame = lane.takeFrame(); frame !== null; frame = lane.takeFrame()) frames.push(frame);
  return frames;
}

describe('lane', () => {
  it('delivers messages of any size in order, with at most four frames unacknowledged', () => {
    const random = new Random(1);
    const [sender, receiver] = [new Lane(100), new Lane(100)];
    const sent = Array.from({ length: 200 }, (_, index) =>
      new Uint8Array(1 + random.int(index % 9 ? 40 : 900)).fill(index),
    );
    for (const message of sent) sender.push(message);
    const received: Uint8Array[] = [];
    while (sender.queuedBytes > 0) {
      const frames = framesOf(sender);
      expect(frames.length).toBeLessThanOrEqual(4);
      expect(Math.max(...frames.map(({ length }) => length))).toBeLessThanOrEqual(100);
      received.push(...frames.flatMap((frame) => receiver.receive(frame)));
      for (const frame of framesOf(receiver)) sender.receive(frame);
    }
    expect(received).toEqual(sent);
  });

  it('refuses a frame that follows a lost one', () => {
    const sender = new Lane(100);
    sender.push(new Uint8Array(150));
    expect(() => new Lane(100).receive(framesOf(sender)[1]!)).toThrow(/gap/);
  });
});

describe('timers', () => {
  it('end in order, however they were restarted and stopped', () => {
    const random = new Random(2);
    const timers = new Timers();
    const expected = new Map<string, number>();
    for (let nowMs = 0; nowMs < 3000; nowMs++) {
      const name = String(random.int(100));
      const row: LeaseRow = { kind: 'lease', name, version: 1, owner: '', token: 1, ttlMs: 1 + random.int(200) };
      const isStopped = random.chance(0.2);
      timers.set(row, isStopped ? null : row, nowMs);
      expected.set(name, isStopped ? Infinity : nowMs + row.ttlMs);
      for (let due = timers.takeDue(nowMs); due !== null; due = timers.takeDue(nowMs)) {
        expect(expected.get(due.row.name)).toBe(nowMs);
        expected.delete(due.row.name);
      }
      expect(timers.dueMs).toBe(Math.min(...expected.values()));
    }
  });
});

describe('sorted list', () => {
  it('matches a set while it grows over several chunks and shrinks again', () => {
    const random = new Random(4);
    const list = new SortedList<number, number>((a, b) => a - b);
    const expected = new Set<number>();
    for (const share of [0.9, 0.5, 0]) {
      const wrong = Array.from({ length: 12_000 }, (_, i) => (i < 1500 ? i : random.int(2500))).filter((id) => {
        const before = expected.delete(id) ? id : null;
        if (random.chance(share)) expected.add(id);
        return list.get(id) !== before || list.set(id, expected.has(id) ? id : null) !== before;
      });
      const sorted = [...expected].toSorted((a, b) => a - b);
      expect([wrong, list.all(), [...list.from(700)]]).toEqual([[], sorted, sorted.filter((id) => id >= 700)]);
    }
  });
});

describe('a leader that exceeds the limits', () => {
  const key = (name: string, bytes: number | null): RowChange => ({
    kind: 'key',
    name,
    row: bytes === null ? null : { kind: 'key', name, version: 1, value: new Uint8Array(bytes) },
  });
  const outcomes = (...revisions: number[]) =>
    revisions.map((revision) => ({ id: String(revision).padStart(32, '0'), revision, result: 'done' as const }));

  it('cannot overfill a voter by steps or by a whole table, and a refusal changes nothing', () => {
    const options = { node: 'a', stored: [], view: null, isWan: false, random: () => 0, now: { monoMs: 0, wallMs: 0 } };
    const limits = { tableBytes: 300, outcomes: 2 };
    const voter = new Voter({ ...options, randomBytes: (count) => new Uint8Array(count), limits });
    const { head } = new Voter({
      ...options,
      stored: new Cluster('a').init().at('a').stored,
      randomBytes: (count) => new Uint8Array(count),
    });
    const accept = (isWhole: boolean, ...parts: Partial<TableChanges>[]): string => {
      const revision = voter.stamp.revision + 10;
      const steps = parts.map((part) => {
        const writer = new Writer();
        writeTableChanges(writer, { revision, floor: 0, rows: [], outcomes: [], ...part });
        return writer.finish();
      });
      const base = isWhole ? null : voter.stamp;
      return voter.accept({ type: 'accept', head: { ...head!, stamp: { ...head!.stamp, revision } }, base, steps });
    };
    expect(accept(true, { rows: [key('x', 235)], outcomes: outcomes(1, 2) })).toBe('accepted');
    const before = [voter.table.whole(), voter.stamp, voter.writes.length];
    const deletes = { rows: new Array<RowChange>(CHANGES_MAX / 2 + 1).fill(key('y', null)) };
    for (const excess of [
      () => accept(false, { rows: [key('x', 236)] }),
      () => accept(false, { rows: [key('x', null), key('x', null), key('y', 236)] }),
      () => accept(true, { rows: [key('x', 100)] }, { rows: [key('y', 100)] }),
      () => accept(false, { outcomes: outcomes(3) }),
      () => accept(false, { floor: 1, outcomes: outcomes(2) }),
      () => accept(false, deletes, deletes),
    ])
      expect(excess).toThrow(/Malformed/);
    expect([voter.table.whole(), voter.stamp, voter.writes.length]).toEqual(before);
    expect(accept(false, { floor: 1, rows: [key('y', 235), key('x', null)], outcomes: outcomes(3) })).toBe('accepted');
  });

  it('cannot overfill a view by steps or as a whole', () => {
    const cluster = new Cluster('a').init();
    const small = cluster.start('b', {}, { tableBytes: 300 });
    cluster.pass(100);
    for (const name of 'xy')
      cluster.ask(cluster.at('a'), { type: 'put', name, version: 0, value: new Uint8Array(200) });
    const late = cluster.start('c', {}, { tableBytes: 300 });
    cluster.cut(small, late);
    cluster.pass(100);
    expect([cluster.closes, small.view.rows.size, late.view.rows.size]).toEqual([['Malformed', 'Malformed'], 1, 0]);
  });

  it('leaves a full table usable on every voter', () => {
    const cluster = new Cluster('abc', 1, { tableBytes: 256 }).init();
    const { leader } = cluster;
    const job = { name: 'q', job: 'j' };
    cluster.ask(leader, { type: 'enqueue', ...job, value: new Uint8Array(0), delayMs: 0, attemptsMax: 9 });
    cluster.ask(leader, { type: 'acquire', name: 'l', owner: 'o'.repeat(125), ttlMs: 60_000 });
    expect(leader.machine.status().bytes).toBe(256);
    const claim = { type: 'claim', name: 'q', owner: 'a long name', ttlMs: 100 } as const;
    expect(cluster.ask(leader, claim)).toMatchObject({ isDone: true });
    cluster.pass(200);
    expect(cluster.ask(leader, claim)).toMatchObject({ isDone: true });
    expect(cluster.ask(leader, { type: 'discard', ...job })).toMatchObject({ isDone: true });
    expect(cluster.closes).toEqual([]);
  });
});

describe('stored format', () => {
  // A sole voter wrote these. Add to them when the format grows, and never change them.
  const STORED = [
    'ABhhMDAwODdmYmY3NDc5Y2I4NmRmZTc0N2QCAQEYMjM2NzNmMjc3ZDExNjVjNDQ5MzAwYTZkARg0YjM0YTg4YmMyMzFiODc0YzVm' +
      'ZTNkYzEAAAIBAWEYYTAwMDg3ZmJmNzQ3OWNiODZkZmU3NDdkGDIzNjczZjI3N2QxMTY1YzQ0OTMwMGE2ZAEBAWEYYTAwMDg3ZmJm' +
      'NzQ3OWNiODZkZmU3NDdkGDIzNjczZjI3N2QxMTY1YzQ0OTMwMGE2ZAAAAQQBAAAAAQEBGDIzNjczZjI3N2QxMTY1YzQ0OTMwMGE2' +
      'ZA==',
    'AgEBGDIzNjczZjI3N2QxMTY1YzQ0OTMwMGE2ZAIYNGIzNGE4OGJjMjMxYjg3NGM1ZmUzZGMxAAABAQFhGGEwMDA4N2ZiZjc0Nzlj' +
      'Yjg2ZGZlNzQ3ZBgyMzY3M2YyNzdkMTE2NWM0NDkzMDBhNmQAAAEEAgAAAA==',
    'AgEBGDIzNjczZjI3N2QxMTY1YzQ0OTMwMGE2ZAQYNGIzNGE4OGJjMjMxYjg3NGM1ZmUzZGMxAAABAQFhGGEwMDA4N2ZiZjc0Nzlj' +
      'Yjg2ZGZlNzQ3ZBgyMzY3M2YyNzdkMTE2NWM0NDkzMDBhNmQAAAEdBAABAQABeAQBBwEAAAAAAAAAAAAAAAAAAAACBAA=',
  ];
  const VIEW_HEAD =
    'AQEYMjM2NzNmMjc3ZDExNjVjNDQ5MzAwYTZkBBg0YjM0YTg4YmMyMzFiODc0YzVmZTNkYzEAAAEBAWEYYTAwMDg3ZmJmNzQ3OWNi' +
    'ODZkZmU3NDdkGDIzNjczZjI3N2QxMTY1YzQ0OTMwMGE2ZAAAARg0YjM0YTg4YmMyMzFiODc0YzVmZTNkYzEAAA==';
  const bytesOf = (text: string): Uint8Array => new Uint8Array(Buffer.from(text, 'base64'));

  it('opens the voting state and the view of the first release', () => {
    const cluster = new Cluster('', 2);
    const voter = cluster.start('a', {
      stored: STORED.map(bytesOf),
      view: { head: bytesOf(VIEW_HEAD), rows: new Map() },
    });
    expect(voter.machine.status()).toMatchObject({ revision: 4, voters: [{ node: 'a', state: 'restarted' }] });
    cluster.pass(1000);
    expect(cluster.ask(voter, { type: 'read', kind: 'key', name: 'x' })).toMatchObject({
      row: { value: Uint8Array.of(7) },
    });
  });
});

describe('invalid input', () => {
  it('closes the link or is processed, and never throws', () => {
    const random = new Random(3);
    let closed = 0;
    for (let seed = 0; seed < 60; seed++) {
      const cluster = new Cluster('abc', seed);
      cluster.alter = (frame) => {
        const copy = Uint8Array.from(frame);
        if (random.chance(0.05)) copy[random.int(copy.length)] = random.int(random.chance(0.5) ? 4 : 256);
        return copy;
      };
      cluster.at('a').machine.command(-1, { type: 'init', members: ['a', 'b', 'c'], trustDisks: false }, cluster.now);
      for (const process of cluster.processes) {
        cluster.pass(50);
        cluster.submit(process, { type: 'acquire', name: 'lock', owner: '', ttlMs: 100 });
      }
      cluster.pass(150);
      closed += cluster.closes.filter((code) => code === 'Malformed').length;
    }
    expect(closed).toBeGreaterThan(20);
  });

  it('refuses a truncated voting state, and one without its start', () => {
    const cluster = new Cluster('a').init();
    const { stored } = cluster.at('a');
    const options = { node: 'a', view: null, isWan: false, random: () => 0, now: cluster.now };
    const open = (parts: Uint8Array[]) => () =>
      new Agreement({ ...options, randomBytes: (count) => new Uint8Array(count), stored: parts });
    expect(open(stored)).not.toThrow();
    expect(open([stored[0]!.subarray(0, -1)])).toThrow(/Malformed/);
    expect(open(stored.slice(1))).toThrow(/Malformed/);
  });

  it('refuses requests beyond the limit, and answers the others', () => {
    const cluster = new Cluster('abc').init();
    const follower = cluster.followers[0]!;
    const tickets = Array.from({ length: 4097 }, () =>
      cluster.submit(follower, { type: 'read', kind: 'key', name: 'x' }),
    );
    expect(cluster.answerOf(tickets.pop()!)).toMatchObject({ type: 'refused', code: 'Overloaded' });
    expect(cluster.answerOf(tickets.pop()!)).toMatchObject({ type: 'outcome' });
  });
});
