/** The agreement table against a naive model, and its rules for retries, size and recovery. */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { Reader, Writer } from '../../../../crdts/encoding/bytes.ts';
import { changesBetween, Rows } from '../../../../src/core/agreement/table-rows.ts';
import { splitChanges, Table } from '../../../../src/core/agreement/table.ts';
import { readTableChanges, writeTableChanges } from '../../../../src/core/protocol/agreement-codec.ts';
import type { AgreedRow, JobRow, Operation, Outcome, TableChanges } from '../../../../src/core/protocol/agreement.ts';
import { operations, requestId } from '../../../support/agreement/agreement-arbitraries.ts';
import { runs, SEED } from '../../../support/effort.ts';

type Loose = { -readonly [Name in Exclude<keyof JobRow, 'kind'>]?: JobRow[Name] } & { kind: string };

/** A list that is searched from the start, and rows that are changed in place. */
class Model {
  rows: Loose[] = [];

  find(operation: Operation): Loose | undefined {
    const { type, name } = operation;
    const named = this.rows.filter((row) => row.name === name);
    if (type === 'claim') return named.find((row) => row.state === 'ready');
    if ('job' in operation) return named.find((row) => row.job === operation.job);
    return named.find(({ kind }) => kind === (type === 'read' ? operation.kind : type === 'put' ? 'key' : 'lease'));
  }

  remove(row: Loose | undefined): true {
    this.rows = this.rows.filter((each) => each !== row);
    return true;
  }

  rest(row: Loose, version: number, delayMs: number): true {
    const state = row.attempts === row.attemptsMax ? 'dead' : delayMs > 0 ? 'delayed' : 'ready';
    Object.assign(row, { version, state, ttlMs: state === 'delayed' ? delayMs : 0, token: 0, owner: '' });
    return true;
  }

  run(op: Operation, version: number): boolean {
    const row = this.find(op);
    const { name } = op;
    if (op.type === 'ack' && row?.owner === `expired ${op.token}`) return this.remove(row);
    const claimed = this.rows.find(
      (each) => each.name === name && each.job && 'token' in op && each.token === op.token,
    );
    if (op.type === 'release' && claimed)
      return this.rest(Object.assign(claimed, { attempts: claimed.attempts! - 1 }), version, 0);
    if ('token' in op && row?.token !== op.token) return false;
    if (op.type === 'put') {
      if (op.version === null ? !row && !op.value : op.version !== (row?.version ?? 0)) return false;
      if (op.value) this.rows.push({ kind: 'key', name, version, value: op.value });
      return this.remove(row);
    }
    if (op.type === 'acquire' || op.type === 'enqueue') {
      if (row) return false;
      const { type: _, delayMs = 0, ...fields } = op as typeof op & { delayMs?: number };
      const added: Loose = { kind: op.type === 'acquire' ? 'lease' : 'job', ...fields, version, token: version };
      this.rows.push(added);
      return (
        op.type === 'acquire' ||
        this.rest(Object.assign(added, { added: version, attempts: 0, error: '' }), version, delayMs)
      );
    }
    return row !== undefined && this.change(op, row, version);
  }

  change(op: Operation, row: Loose, version: number): boolean {
    if (op.type === 'release' || op.type === 'ack' || op.type === 'discard') return this.remove(row);
    if (op.type === 'nack') return this.rest(Object.assign(row, { error: op.error }), version, op.delayMs);
    if (op.type === 'requeue')
      return row.state === 'dead' && this.rest(Object.assign(row, { attempts: 0 }), version, 0);
    if (op.type !== 'read') row.version = version;
    if (op.type !== 'claim') return true;
    Object.assign(row, {
      state: 'claimed',
      token: version,
      owner: op.owner,
      ttlMs: op.ttlMs,
      attempts: row.attempts! + 1,
    });
    return true;
  }

  expire({ kind, name, job }: Loose, version: number): void {
    const row = this.rows.find((each) => each.kind === kind && each.name === name && each.job === job)!;
    const { state, token } = row;
    if (kind === 'lease') this.remove(row);
    else this.rest(row, version, 0);
    if (state === 'claimed') Object.assign(row, { error: 'The visibility timeout passed.', owner: `expired ${token}` });
  }

  /** Replaces the number 1 with the current or last token, or the version. */
  aimed(op: Operation): Operation {
    const row = this.find(op);
    if ('token' in op && op.token === 1)
      return { ...op, token: row?.token || Number(row?.owner?.split('expired ')[1] ?? 1) };
    return op.type === 'put' && op.version === 1 ? { ...op, version: row?.version ?? 1 } : op;
  }
}

const byVersion = (rows: readonly Loose[]): Loose[] => rows.toSorted((a, b) => a.version! - b.version!);

function transfer(changes: TableChanges, to: Table, bytesMax: number): Table {
  for (const part of splitChanges(changes, bytesMax)) {
    const writer = new Writer();
    writeTableChanges(writer, part);
    expect(writer.length).toBeLessThanOrEqual(bytesMax);
    to.apply(readTableChanges(new Reader(writer.finish())));
  }
  return to;
}

const events = fc.array(
  fc.oneof({ weight: 8, arbitrary: operations }, fc.constantFrom('expire', 'step', 'elect', 'copy')),
  {
    minLength: 80,
    maxLength: 200,
  },
);

test('it behaves like the model, also when a voter or a copy takes over', () => {
  const limits = { outcomes: 8 };
  const done = new Set<string>();
  fc.assert(
    fc.property(events, (all) => {
      const model = new Model();
      let [leader, voter] = [new Table(limits), new Table(limits)];
      const view = new Rows();
      for (const [i, event] of all.entries()) {
        if (event === 'expire') {
          const [row] = leader.timedRows();
          if (row !== undefined && leader.expire(row)) model.expire(row, leader.revision);
        } else if (typeof event === 'string') {
          leader.advance();
          transfer(leader.takeChanges(), voter, 300);
          if (event === 'copy') voter = transfer(leader.whole(), new Table(limits), 300);
          expect([voter.whole(), voter.rows.counts()]).toEqual([leader.whole(), leader.rows.counts()]);
          view.apply(changesBetween(view.all(), leader.rows.all()));
          expect(view.all()).toEqual(leader.rows.all());
          if (event !== 'step') [leader, voter] = [voter, leader];
        } else {
          const request = { id: requestId(i), since: leader.revision, operation: model.aimed(event) };
          const revision = leader.revision + 1;
          const answer = leader.execute(request);
          expect(answer).toMatchObject({ isDone: model.run(request.operation, revision), revision });
          if (event.type !== 'read') expect(leader.execute(request)).toEqual(answer);
          if ((answer as Outcome).isDone) done.add(event.type);
        }
      }
      expect(byVersion(leader.rows.all())).toEqual(byVersion(model.rows));
    }),
    { numRuns: runs(60), seed: SEED },
  );
  expect(done.size).toBe(12);
});

/** Runs operations on a table as a caller would, each with a new id. */
function callerOf(table: Table) {
  let count = 0;
  return (operation: Operation, id = ++count, since = table.revision) =>
    table.execute({ id: requestId(id), since, operation }) as Outcome & { type: string; code?: string };
}

const put = (name: string, size = 1): Operation => ({ type: 'put', name, version: null, value: new Uint8Array(size) });
const remove = (name: string): Operation => ({ type: 'put', name, version: null, value: null });
const enqueue = (name: string, job: string, delayMs = 0): Operation => ({
  type: 'enqueue',
  name,
  job,
  value: new Uint8Array(1),
  delayMs,
  attemptsMax: 3,
});
const claim = (name: string): Operation => ({ type: 'claim', name, owner: 'worker', ttlMs: 100 });
const acquire: Operation = { type: 'acquire', name: 'l', owner: '', ttlMs: 100 };

test('a retry is never executed again, however many outcomes have been forgotten', () => {
  const table = new Table({ outcomes: 2 });
  const run = callerOf(table);
  const retries = [1, 2, 3].map((id) => [run(put('a'), id), run(put('a'), 1, 0)][1]);
  expect(retries.map((answer) => [answer?.type, answer?.revision])).toEqual([
    ['outcome', 1],
    ['outcome', 1],
    ['forgotten', 3],
  ]);
  expect([run(put('a'), 4, 4).type, table.revision, run(put('a'), 4, 1).isDone]).toEqual(['forgotten', 3, true]);
});

test('a repeated claim gets its job only while it holds it, and only from its own queue', () => {
  const table = new Table();
  const run = callerOf(table);
  for (const job of ['z', 'y']) run(enqueue('q', job));
  const { row } = run(claim('q'), 9);
  expect([(row as JobRow).job, run(claim('q'), 9).row, run(claim('other'), 9).row]).toEqual(['z', row, null]);
  expect([table.expire(row!), table.expire(row!)]).toEqual([true, false]);
  expect([run(claim('q')).row, run(claim('q'), 9).row]).toMatchObject([{ job: 'z', attempts: 2 }, null]);
});

test('a full table refuses new data permanently, but renews, claims and deletes without growing', () => {
  const table = new Table({ tableBytes: 400 });
  const run = callerOf(table);
  const token = run(acquire).revision;
  run(enqueue('q', 'j'));
  run(put('k', 1));
  run({ ...acquire, name: 'n', owner: 'o'.repeat(400 - table.rows.bytes - 65) });
  const refused = [put('x'), put('k', 200), enqueue('q', 'k'), { ...acquire, name: 'm' }];
  expect(refused.map((operation, i) => run(operation, 100 + i).code)).toEqual(Array(4).fill('AgreementFull'));
  const claimed = run(claim('q'));
  const nack = { type: 'nack', name: 'q', job: 'j', token: claimed.revision, delayMs: 0, error: 'failed' } as const;
  expect([claimed.isDone, run(nack).isDone, run({ type: 'renew', name: 'l', token }).isDone]).toEqual([
    true,
    true,
    true,
  ]);
  expect(table.rows.bytes).toBe(400);
  run({ type: 'release', name: 'l', token });
  expect([run(remove('k')).isDone, run(put('x'), 100).code, run(put('x')).isDone]).toEqual([
    true,
    'AgreementFull',
    true,
  ]);
});

test('a queue at its limit leaves room for smaller queues, for keys and for leases', () => {
  const table = new Table();
  const run = callerOf(table);
  const value = new Uint8Array(16_000);
  const fill = (make: (id: string) => Operation): number => {
    const before = table.rows.bytes;
    while (run(make(`${table.revision}`)).code !== 'AgreementFull');
    return Math.round((10 * (table.rows.bytes - before)) / 2 ** 20) / 10;
  };
  const queueMiB = (name: string): number => fill((id) => ({ ...enqueue(name, id), value }) as Operation);
  expect([queueMiB('a'), queueMiB('b'), fill((id) => put(id, 16_000))]).toEqual([6.2, 0.7, 0.3]);
  expect([run(enqueue('c', 'j')).isDone, run(enqueue('b', 'j')).code]).toEqual([true, 'AgreementFull']);
  fill((id) => enqueue(id, id));
  expect(fill((name) => ({ ...acquire, name }))).toBe(0.5);
});

test('a table that an earlier release filled with one queue is accepted whole, and can be drained', () => {
  const source = new Table({ tableBytes: 2 ** 30 });
  const add = callerOf(source);
  add(put('k', 100));
  for (let id = 0; source.rows.bytes < 2 ** 23 - 16_100; id++)
    add({ ...enqueue('q', `${id}`), value: new Uint8Array(16_000) } as Operation);
  const table = new Table();
  expect(table.canHold([source.whole()])).toBe(true);
  table.apply(source.whole());
  const run = callerOf(table);
  const writes = [put('k', 100), put('k', 101), enqueue('q', 'new'), acquire];
  expect(writes.map((write, i) => run(write, 10_000 + i).code ?? 'done')).toEqual([
    'done',
    'AgreementFull',
    'AgreementFull',
    'done',
  ]);
  for (let id = 0; table.oldestReady('q') !== null; id++) {
    const token = run(claim('q'), 20_000 + 2 * id).revision;
    expect(run({ type: 'ack', name: 'q', job: `${id}`, token }, 20_001 + 2 * id).isDone).toBe(true);
  }
  expect(table.rows.all().map(({ name }) => name)).toEqual(['k', 'l']);
});

test('only the last claim of a job can acknowledge it late, and only if that claim expired', () => {
  const table = new Table();
  const run = callerOf(table);
  const job = { name: 'q', job: 'j' };
  const isAccepted = (type: 'ack' | 'extend', token: number): boolean => run({ type, ...job, token }).isDone;
  run(enqueue('q', 'j'));
  const first = run(claim('q'));
  table.expire(first.row!);
  const second = run(claim('q')).revision;
  expect(isAccepted('ack', first.revision)).toBe(false);
  run({ type: 'nack', ...job, token: second, delayMs: 0, error: '' });
  expect([isAccepted('ack', first.revision), isAccepted('ack', second)]).toEqual([false, false]);
  const last = run(claim('q'));
  table.expire(last.row!);
  const recovered = transfer(table.whole(), new Table(), 300);
  recovered.renumber(2 ** 40);
  expect(callerOf(recovered)({ type: 'ack', ...job, token: last.revision }).isDone).toBe(false);
  expect([isAccepted('extend', last.revision), isAccepted('ack', last.revision)]).toEqual([false, true]);
  expect(table.rows.all()).toEqual([]);
});

test('the token of a claim gives its job back with the attempt, but only to its own queue', () => {
  const run = callerOf(new Table());
  run(enqueue('q', 'j'));
  const token = run(claim('q')).revision;
  expect(['other', 'q', 'q'].map((name) => run({ type: 'release', name, token }).isDone)).toEqual([false, true, false]);
  expect(run(claim('q')).row).toMatchObject({ job: 'j', attempts: 1 });
});

test('a recovery changes every version, ends renewals and forgets outcomes', () => {
  const table = new Table();
  const run = callerOf(table);
  const [token, version] = [run(acquire).revision, run(put('k')).revision];
  table.renumber(2 ** 40);
  expect(table.rows.all().map((row) => row.version)).toEqual([2 ** 40, 2 ** 40]);
  expect(transfer(table.whole(), new Table(), 300).whole()).toEqual(table.whole());
  expect(run(put('k'), 2, 1).type).toBe('forgotten');
  expect(run({ type: 'renew', name: 'l', token }).isDone).toBe(false);
  expect(run({ type: 'put', name: 'k', version, value: null }).isDone).toBe(false);
  expect([run(acquire).isDone, table.expire(table.timedRows()[0]!), run(acquire).isDone]).toEqual([false, true, true]);
});

test('a wait is over when the key has changed, the lease is free or a job is ready', () => {
  const table = new Table();
  const run = callerOf(table);
  const token = run(acquire).revision;
  const delayed = run(enqueue('q', 'j', 100)).row!;
  run(enqueue('qq', 'j'));
  const after = run(put('k')).revision;
  const waits = [
    ['key', 'k'],
    ['key', 'absent'],
    ['lease', 'l'],
    ['job', 'q'],
  ] as const;
  const over = () => waits.filter(([kind, name]) => table.isWaitOver(kind, name, after)).map(([, name]) => name);
  run({ type: 'renew', name: 'l', token });
  expect(over()).toEqual([]);
  run({ type: 'release', name: 'l', token });
  table.expire(delayed);
  expect(over()).toEqual(['l', 'q']);
  run(remove('k'));
  expect(over()).toContain('k');
});

test('a range has one kind, and one name or all with a prefix', () => {
  const table = new Table();
  const run = callerOf(table);
  for (const operation of [put('b'), put('ab'), put('a'), enqueue('ab', '1'), enqueue('a', '2'), enqueue('a', '1')])
    run(operation);
  const names = (rows: AgreedRow[]) => rows.map((row) => row.name + (row.kind === 'job' ? row.job : ''));
  expect(names(table.rows.range({ kind: 'key', name: 'a', isPrefix: true }))).toEqual(['a', 'ab']);
  expect(names(table.rows.range({ kind: 'key', name: '', isPrefix: true }))).toEqual(['a', 'ab', 'b']);
  expect(names(table.rows.range({ kind: 'job', name: 'a' }))).toEqual(['a1', 'a2']);
  expect(table.rows.counts()).toMatchObject({ keyCount: 3, leaseCount: 0, jobCounts: { ready: 3 } });
});
