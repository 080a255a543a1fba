/** Commands leave the internal fields of rows off a terminal, and keep them in the outputs that scripts read. */
import { expect, test } from 'vitest';
import { collection, defineCollection } from '../../../../src/app/collections/index.ts';
import { open } from '../../../../src/index.ts';
import { run, Running } from '../../../support/processes/cli-process.ts';
import { eventually } from '../../../support/eventually.ts';

test.skipIf(process.platform !== 'linux')(
  'only a terminal gets a row without its internal fields',
  async () => {
    await using store = await open({ storage: 'memory', listen: { port: 0 } });
    const tasks = collection(store, defineCollection('tasks', { title: '' }, { isOrdered: true }));
    await tasks.insert({ id: 'a' });
    await tasks.update('a', { title: 'Tea' });
    await store.register('own/value').set({ '~edited': 1 });
    const argsOf = (line: string) => [...line.split(' '), '--url', `127.0.0.1:${store.port}`];
    const outOf = async (line: string, isOnTerminal = true) => (await run(argsOf(line), { isOnTerminal })).out;

    for (const line of ['get tasks/a', 'get tasks/a --type map --all', 'ls tasks/']) {
      expect(await outOf(line), line).toMatch(/^[^~]*Tea[^~]*$/);
      expect(await outOf(line, false), line).toMatch(/~edited.*~order/s);
    }
    for (const line of ['get tasks/a --json', 'get own/value']) expect(await outOf(line), line).toContain('~edited');

    const watch = new Running(argsOf('watch tasks/ --count 3'), { isOnTerminal: true });
    let count = 0;
    await eventually(async () => {
      await tasks.update('a', { title: `Tea ${count++}` });
      expect(watch.child.exitCode).toBe(0);
    });
    expect((await watch.end).out).toMatch(/^(tasks\/a → title\tregister\tTea \d+\s+){3}$/);
  },
  60_000,
);
