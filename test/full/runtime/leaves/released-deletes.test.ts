/** Deletes of rows while some members or devices still run the previous release, whose delete erases. */
import { beforeAll, describe, expect, test } from 'vitest';
import * as accounts from '../../../../src/app/accounts/index.ts';
import * as collections from '../../../../src/app/collections/index.ts';
import * as live from '../../../../src/app/live/index.ts';
import * as hearsay from '../../../../src/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { freePort } from '../../../support/network/ports.ts';
import { buildRelease, hasRelease, PREVIOUS } from '../../../support/releases/released.ts';
import { afterEachTidy, later, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

const CURRENT = { ...hearsay, ...collections, ...live, ...accounts };
type Release = typeof CURRENT;

const key = hearsay.generateKey();
const yes = () => true;

function appOf({ defineCollection, defineSchema, defineRules, ref }: Release, hasTrash = false) {
  const options = { trash: hasTrash && { retentionMs: 86_400_000 } };
  const projects = defineCollection('projects', { author: '' }, options);
  const tasks = defineCollection('tasks', { author: '', title: '', project: ref(projects, { onDelete: 'cascade' }) });
  const own = {
    insert: ({ user, after }: { user: unknown; after: { author: string } }) => after.author === user,
    delete: yes,
    restore: yes,
  };
  const update = ({ after }: { after: { title: string } }) => after.title !== 'spam' || 'No spam.';
  const plain: hearsay.Rule = ({ fields, newValue = 'ann' }) => fields[0] !== 'author' || newValue === 'ann';
  const rows = defineRules(defineSchema({ projects, tasks }), { projects: own, tasks: { ...own, update } });
  return { projects, tasks, validate: { rows, plain, none: undefined } };
}

interface Setting {
  readonly rules?: 'rows' | 'plain' | 'none';
  readonly hasTrash?: boolean;
}

async function start(release: Release, options: hearsay.OpenOptions, { rules = 'none', hasTrash }: Setting = {}) {
  const app = appOf(release, hasTrash);
  const store = await release.open({ discovery: 'none', ...options, validate: app.validate[rules] });
  later(() => store.close());
  const [projects, tasks] = [release.collection(store, app.projects), release.collection(store, app.tasks)];
  const ids = () => [...projects.query().ids.get(), ...tasks.query().ids.get()];
  const refused = () => release.refusedActions(store, [app.projects, app.tasks]).get();
  return { store, projects, tasks, ids, refused };
}

async function fill({ store, projects, tasks }: Awaited<ReturnType<typeof start>>): Promise<void> {
  await store.batch(() => {
    for (const id of ['p', 'q']) {
      projects.insert({ id, author: 'bob' });
      tasks.insert({ id: `${id}1`, author: 'bob', project: id });
    }
  });
}

const ALL = ['p', 'q', 'p1', 'q1'];
const deviceAt = (url: string | undefined, dir = temporaryDir()): hearsay.OpenOptions => ({
  dir,
  role: 'leaf',
  join: url === undefined ? [] : [url],
  token: hearsay.issueToken(key, { user: 'ann', write: [''] }),
});
const memberAt = (port: number, dir = temporaryDir()): hearsay.OpenOptions => ({
  dir,
  key: key.text(),
  listen: { port },
});

describe.skipIf(!hasRelease(PREVIOUS))(`beside ${PREVIOUS}`, () => {
  let released: Release;
  beforeAll(async () => {
    released = await buildRelease(PREVIOUS).load('hearsay', 'hearsay/collections', 'hearsay/live', 'hearsay/accounts');
  }, 180_000);

  test.each(
    (['rows', 'plain', 'none'] as const).flatMap((rules) => [true, false].map((isUpdated) => ({ rules, isUpdated }))),
  )(
    'an unsent erasing delete takes effect or is listed, and an undone one costs no row (%o)',
    async ({ rules, isUpdated }) => {
      const hasRules = rules !== 'none';
      const member = await start(CURRENT, memberAt(0), { rules });
      await fill(member);
      const [dir, url] = [temporaryDir(), member.store.address as string];
      let device = await start(released, deviceAt(url, dir));
      await until(() => device.ids().length === ALL.length);
      await device.store.close();
      device = await start(released, deviceAt(`ws://127.0.0.1:${await freePort()}`, dir));
      const history = released.undoHistory(device.store, { groupMs: 0 });
      await device.tasks.update('p1', { title: 'spam' });
      await device.projects.delete('p');
      await history.undo();
      await device.projects.delete('q');
      await device.store.close();
      device = await start(isUpdated ? CURRENT : released, deviceAt(url, dir));
      await device.store.synced();
      const expected = hasRules ? ALL : ['p', 'p1'];
      await eventually(() => expect([member.ids(), device.ids()]).toEqual([expected, expected]));
      const listed = device.refused().flatMap(({ rows }) => rows.map(({ kind, id }) => `${kind} ${id}`));
      expect(listed.includes('delete q')).toBe(hasRules);
    },
  );

  test('a device keeps syncing, and shows deleted rows until it is updated', async () => {
    const member = await start(CURRENT, memberAt(0), { rules: 'rows' });
    await fill(member);
    const options = deviceAt(member.store.address as string);
    let device = await start(released, options);
    await member.projects.delete('p');
    await member.tasks.update('q1', { title: 'Tea' });
    await until(() => device.tasks.get('q1')?.title === 'Tea');
    await device.tasks.update('q1', { title: 'Mate' });
    await until(() => member.tasks.get('q1')?.title === 'Mate');
    expect(device.ids()).toEqual(ALL);
    await device.store.close();
    device = await start(CURRENT, options);
    expect(device.ids()).toEqual(['q', 'q1']);
    await eventually(() =>
      expect([device.projects.trashed.get().length, device.tasks.count({ where: { project: 'p' } }).get()]).toEqual([
        1, 0,
      ]),
    );
    await device.projects.restore('p');
    await eventually(() => expect([member.ids(), device.ids()]).toEqual([ALL, ALL]));
  });

  test("a device's trash still deletes, restores and purges", async () => {
    const member = await start(CURRENT, memberAt(0), { rules: 'rows', hasTrash: true });
    await fill(member);
    const device = await start(released, deviceAt(member.store.address as string), { hasTrash: true });
    await until(() => device.ids().length === ALL.length);
    for (const [call, ids] of [
      ['delete', ['q', 'q1']],
      ['restore', ALL],
      ['delete', ['q', 'q1']],
      ['purge', ['q', 'q1']],
    ] as const) {
      await (await device.projects[call]('p')).replicated({ copies: 1 });
      await eventually(() => expect(member.ids()).toEqual(ids));
    }
    await eventually(() => expect([...member.store.keys()]).toEqual(['projects/q', 'tasks/q1']));
  });

  test('a delete waits for the upgrade of a member with rules, and is not refused', async () => {
    const options = memberAt(await freePort());
    let member = await start(released, options, { rules: 'rows' });
    await fill(member);
    const device = await start(CURRENT, deviceAt(member.store.address as string));
    await until(() => device.ids().length === ALL.length);
    await device.projects.delete('p');
    // The device still gets what the member writes.
    await member.tasks.update('q1', { title: 'Tea' });
    await until(() => device.tasks.get('q1')?.title === 'Tea');
    expect([device.ids(), device.refused(), device.store.status().device?.isSaved]).toEqual([['q', 'q1'], [], false]);
    await member.store.close();
    member = await start(CURRENT, options, { rules: 'rows' });
    await eventually(() => expect(member.ids()).toEqual(['q', 'q1']));
    expect(device.refused()).toEqual([]);
  });

  test('a member stores the marks of an upgraded one, and applies them after its own upgrade', async () => {
    const first = await start(CURRENT, memberAt(0), { rules: 'rows' });
    const options = { ...memberAt(0), join: [first.store.address as string] };
    let second = await start(released, options, { rules: 'rows' });
    await fill(first);
    await until(() => first.store.status().members.length === 2);
    await (await first.projects.delete('p')).replicated({ copies: 'all' });
    await second.store.close();
    second = await start(CURRENT, options, { rules: 'rows' });
    await eventually(() =>
      expect([second.ids(), second.tasks.count().get(), second.projects.trashed.get().length]).toEqual([
        ['q', 'q1'],
        1,
        1,
      ]),
    );
    await second.projects.restore('p');
    await eventually(() => expect([first.ids(), second.ids()]).toEqual([ALL, ALL]));
  });
});
