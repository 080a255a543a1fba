/** The steps of smoke.mjs that run on the other platform: `node steps.mjs STEP DIR …` prints `passed`. */
import assert from 'node:assert/strict';
import { mkdirSync, readFileSync, rmSync, writeFileSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { compact, open, openReadOnly } from '../../dist/node/index.js';

const COUNT = 600;
const timeoutMs = 120_000;
/** Some values need pages of their own. */
const valueOf = (i) => `value ${i} `.padEnd(i % 100 === 0 ? 20_000 : 200, 'x');
const pass = () => writeSync(1, 'passed\n');

async function intactCount(opening) {
  const store = await opening;
  const keys = [...store.keys()];
  for (const key of keys) assert.equal(store.register(key).get(), valueOf(Number(key)));
  await store.close();
  return keys.length;
}

const steps = {
  /** Leaves some commits in the data file and some in the log. */
  async writeAndDie(dir) {
    const store = await open({ dir });
    for (let i = 0; i < COUNT; i++) {
      const written = store.register(String(i)).set(valueOf(i));
      if (i % 20 === 19) await written;
    }
    pass();
    process.kill(process.pid, 'SIGKILL');
  },

  async read(dir) {
    for (const opener of [openReadOnly, open, open]) assert.equal(await intactCount(opener({ dir })), COUNT);
  },

  /** Zeroes pages in copies. The leaves below a lost branch are found again, which needs the free list. */
  async corrupt(dir) {
    const [pageBytes, kindAt] = [4_096, process.arch === 'arm' ? 10 : 18];
    const salvagedCount = async (isHit) => {
      const [copy, bytes] = [`${dir}-corrupt`, readFileSync(join(dir, 'data.mdb'))];
      for (let at = 2 * pageBytes; at < bytes.length; at += pageBytes)
        if (isHit(bytes.subarray(at, at + pageBytes))) bytes.fill(0, at, at + pageBytes);
      mkdirSync(copy);
      writeFileSync(join(copy, 'data.mdb'), bytes);
      await assert.rejects(open({ dir: copy }), { code: 'PageDamaged' });
      await compact({ dir: copy, salvage: true });
      const count = await intactCount(open({ dir: copy }));
      rmSync(copy, { recursive: true });
      return count;
    };
    assert.equal(await salvagedCount((page) => page.readUInt16LE(kindAt) === 1), COUNT);
    assert.equal(await salvagedCount((page) => page.includes('value 300 ')), COUNT - 1);
    const count = await salvagedCount((page) => page.readUInt16LE(kindAt) === 2 && page.includes('value 333 '));
    assert.ok(count < COUNT && count > COUNT - 50, `${count} records were salvaged`);
  },

  async sync(dir, key, peer) {
    const store = await open({ dir, key, join: [peer] });
    await store.synced({ timeoutMs });
    assert.equal(store.counter('visits').get(), 1);
    await store.with({ w: 'all', timeoutMs }).counter('visits').add(2);
    await store.close();
  },
};

const [name, ...args] = process.argv.slice(2);
await steps[name](...args);
pass();
