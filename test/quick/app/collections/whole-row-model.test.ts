/**
 * A server sends rows to forms as JSON, and saves each when it comes back with one new value. Meanwhile others change the row, and the
 * server reads and writes it. The save must write exactly that value, or throw and write nothing.
 */
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { setImmediate as nextTurn } from 'node:timers/promises';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { collection, counter, defineCollection, set } from '../../../../src/app/collections/index.ts';
import { runs } from '../../../support/effort.ts';
import { afterEachTidy, openStore } from '../../../support/stores.ts';

afterEachTidy();

const define = () =>
  defineCollection(
    'tasks',
    { list: '', title: '', note: '', done: false, votes: counter(), tags: set<string>() },
    { indexes: ['list'] },
  );

const FORM = fc.constantFrom(0, 1);
const TEXT = fc.constantFrom('title', 'note');
const FIELDS = fc.subarray(['title', 'note', 'done', 'votes', 'tags'], { minLength: 1, maxLength: 2 });
const STEP = fc.oneof(
  fc.record({ op: fc.constant('open'), form: FORM, by: fc.constantFrom('get', 'query') }),
  fc.record({ op: fc.constant('change'), fields: FIELDS, by: fc.constantFrom('colleague', 'server') }),
  fc.record({ op: fc.constant('save'), form: FORM, field: TEXT, isReadFirst: fc.boolean() }),
);

test.each(['store', 'client'])('a %s saves exactly the changed field of a copy, or throws', async (way) => {
  const member = await openStore({ storage: 'memory', listen: { port: 0 } });
  const client = new Client(`http://127.0.0.1:${member.port}`);
  const mine = way === 'store' ? collection(member, define()) : collection(client, define());
  // Another definition has its own rows, like another device.
  const theirs = collection(member, define());
  let count = 0;
  const story = async (steps: readonly (typeof STEP extends fc.Arbitrary<infer Step> ? Step : never)[]) => {
    const id = `row${++count}`;
    await theirs.insert({ id, list: id });
    const read = async (by: string) => {
      if (by === 'get') return (await mine.get(id))!;
      const found = await mine.query({ where: { list: id } });
      return ('get' in found ? found.get() : found)[0]!;
    };
    const forms = [0, 1].map(() => '');
    forms.fill(JSON.stringify(await read('query')));
    for (const step of steps) {
      const before = theirs.get(id)!;
      const text = `${'text '.repeat(count % 10)}${++count}`;
      if (step.op === 'open') forms[step.form] = JSON.stringify(await read(step.by));
      else if (step.op === 'change') {
        const all = { title: text, note: text, done: !before.done, votes: { add: 1 }, tags: { add: [text] } };
        const changes = Object.fromEntries(Object.entries(all).filter(([name]) => step.fields.includes(name)));
        await (step.by === 'server' ? mine : theirs).update(id, changes);
      } else {
        const form = JSON.parse(forms[step.form]!) as typeof before;
        const isCurrent = forms[step.form] === JSON.stringify(before);
        // A handler checks that the row exists.
        if (step.isReadFirst) await mine.get(id);
        const save = async () => mine.update(id, { ...form, [step.field]: text });
        const code = await save().then(
          () => undefined,
          (error: { code: string }) => error.code,
        );
        expect(theirs.get(id)).toEqual(code === undefined ? { ...before, [step.field]: text } : before);
        // A form that was read just now is never refused.
        expect(isCurrent && step.isReadFirst ? [undefined] : [undefined, 'InvalidRow']).toContain(code);
        forms[step.form] = JSON.stringify(await read('get'));
      }
    }
  };
  await fc.assert(fc.asyncProperty(fc.array(STEP, { maxLength: 10, size: 'max' }), story), {
    numRuns: runs(way === 'store' ? 200 : 30),
  });
});

test('a copy reverts nothing after the row from an indexed query has been dropped', async () => {
  setFlagsFromString('--expose-gc');
  const collectGarbage = runInNewContext('gc') as () => void;
  const store = await openStore({ storage: 'memory' });
  const [mine, theirs] = [collection(store, define()), collection(store, define())];
  await theirs.insert({ id: 'a', list: 'home' });
  const read = () => mine.query({ where: { list: 'home' } }).get()[0]!;
  const [form, held] = [structuredClone(read()), new WeakRef(read())];
  await expect.poll(() => nextTurn().then(() => (collectGarbage(), held.deref()))).toBeUndefined();
  await theirs.update('a', { done: true });
  expect(() => mine.update('a', { ...form, title: 'Mend' })).toThrow('done: has changed');
});
