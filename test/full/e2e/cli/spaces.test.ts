/** The commands for named spaces, against members in this process. Most run as shell scripts, to save process starts. */
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { placementLines } from '../../../../bin/commands/placement.ts';
import { Client, type Status } from '../../../../src/api/client/index.ts';
import { spacesProblemsOf } from '../../../../src/api/diagnosis/spaces.ts';
import type { Store } from '../../../../src/index.ts';
import { type MemberPlacement, summarize } from '../../../../src/core/spaces/summary.ts';
import { type Outcome, run } from '../../../support/processes/cli-process.ts';
import { holdersOf, openCluster, openMember, spacesOption } from '../../../support/features/spaces.ts';
import { afterEachTidy, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

const urlOf = (store: Store): string => `http://127.0.0.1:${store.port}`;
const script = (store: Store, lines: readonly string[], cwd?: string, env = {}): Promise<Outcome> =>
  run(['shell', '--keep-going', '--url', urlOf(store)], { input: lines.join('\n'), cwd, env });

/** It would reverse the text after it, and needs escaping in a URL and quoting in a shell. */
const NAME = 'a/b c?%\u202e';

test('commands use the chosen space, on any member and in a directory', async () => {
  const cwd = temporaryDir();
  const stores = await openCluster(2, { copies: 1, each: (i) => ({ dir: join(cwd, `m${i}`) }) });
  const [holder, other] = Object.values(holdersOf(stores, NAME)).flat() as [Store, Store];
  const { out, err } = await script(
    other,
    [
      'set k named --session s',
      'incr k',
      'incr j --sloppy',
      'export --out named.jsonl',
      'agreed get k',
      `diff ${urlOf(holder)} ${urlOf(other)}`,
      'use',
      'set k default --session s',
      "set k lost --space ''",
      'set k lost --sloppy',
      'members --space x',
      'get k --session s',
      `get k --type register --session s --space '${NAME}'`,
      `get k --type register --space '${NAME}' --dir ${holder.status().name}`,
      'use copy',
      'import named.jsonl',
      'spaces delete copy',
      'ls',
      'spaces delete copy --yes',
      'ls',
      'spaces list --json',
      `spaces where '${NAME}'`,
    ],
    cwd,
    { HEARSAY_SPACE: NAME },
  );
  expect(out.trimEnd().split('\n')).toEqual([
    '1',
    'default',
    'named',
    'named',
    'j\tcounter\t1',
    'k\tregister\tnamed',
    '{"name":"a/b c?%\\u202e"}',
    `${holder.status().name}\tready\tyes\tyes`,
  ]);
  expect(err.split('\n').filter((line) => line.startsWith('error:'))).toEqual(
    [
      '[TypeMismatch]',
      '[AgreementOff]',
      'does not hold the space',
      '--space is empty',
      '--sloppy needs --space',
      'takes no --space',
      'needs confirmation',
      '[SpaceDeleted]',
    ].map((text) => expect.stringContaining(text)),
  );
  expect(err).toContain(`hearsay set k --space $'a/b c?%\\342\\200\\256' VALUE`);
  expect(err).not.toContain('\u202e');
  expect(readFileSync(join(cwd, 's'), 'utf8')).toMatch(/^\S+\n\S+\t"a\/b c\?%\\u202e"\n$/);
});

test('a stuck hand-over is reported and cancelled, and finishes once the lost member is removed', async () => {
  const [ann, bob, cem] = (await openCluster(3, { copies: 1 })) as [Store, Store, Store];
  const isOfAnn = (each: string): boolean => holdersOf([ann], each).holders.length > 0;
  const name = Array.from({ length: 99 }, (_, i) => `s${i}`).find(isOfAnn) as string;
  const registerOn = (store: Store) => new Client(urlOf(store)).space(name).register('k');
  await registerOn(ann).set('kept');
  const lost = cem.spaces.placement().members.find(({ node }) => node === cem.status().node)?.ready;
  const cemId = cem.status().node;
  await cem.close();

  const stuck = await script(ann, ['leave --timeout 500ms', 'members remove m2 --force', 'status']);
  expect(stuck.err).toMatch(/made no progress for 0\.5 s\. The node stays a member\..*\n.*unreachable holders: m2/);
  expect(stuck.err).toContain(`No other reachable member holds ${lost} slots of m2.`);
  expect(stuck.err).toContain('needs confirmation. Nothing was changed.');
  expect(stuck.out).toContain(`note      Quorum requests fail in ${lost} slots, because of unreachable holders: m2.`);
  expect(await bob.metrics()).toContain(`\nhearsay_placement_unavailable_slots ${lost}\n`);

  await expect(new Client(urlOf(bob)).removeMember(cemId)).rejects.toMatchObject({ code: 'SpacesRefused' });

  const left = await script(ann, ['members remove m2 --yes', 'placement --wait', 'leave']);
  expect([left.code, left.err]).toEqual([0, expect.stringContaining('The node has left the cluster')]);
  expect(left.out).toMatch(/^placement settled$/m);
  expect(await registerOn(bob).get()).toBe('kept');
});

test('copies are changed after a confirmation, and zones are shown', async () => {
  const zones = ['x', 'y'];
  const [ann] = await openCluster(2, { copies: 1, each: (i) => ({ spaces: { ...spacesOption(), zone: zones[i] } }) });
  const lines = ['doctor', 'spaces copies 2', 'placement --wait', 'doctor', 'spaces copies 1', 'spaces copies 51'];
  const { out, err } = await script(ann as Store, lines);
  expect(out).toMatch(/Losing one zone can lose quorum writes in 32 slots[^]*Each space will be kept on 2 members/);
  expect(out).toMatch(/^m1\s+active\s+y\s+1\s+100 %/m);
  expect(out).toContain('Quorum writes survive the loss of any one zone: x, y.');
  expect(err).toContain('Lowering the number of copies needs confirmation.');
  expect(ann?.spaces.copies).toBe(2);
  expect(await ann?.metrics()).toContain('\nhearsay_placement_one_zone_slots 0\n');
});

test('no move waits for a removed member', async () => {
  const [ann, , , dan] = (await openCluster(4, { copies: 3 })) as [Store, Store, Store, Store];
  const lost = dan.status().node;
  await dan.close();
  await new Client(urlOf(ann)).removeMember(lost, { isForced: true });
  const awaited = new Set<string>();
  for (let moves; (moves = ann.spaces.placement().moves).length > 0; await setImmediate())
    for (const node of moves.flatMap(({ waitsFor }) => waitsFor)) awaited.add(node);
  expect(awaited).not.toContain(lost);
});

test('a backup of the cluster is restored in parts', async () => {
  const cwd = temporaryDir();
  const store = await openMember();
  const names = ['a', 'b', 'c', 'd', 'e', 'f'];
  const writes = names.map((name) => `set k 1 --space ${name}`);
  const made = await script(store, ['spaces enable --copies 3', ...writes, 'backup all --cluster'], cwd);
  expect([made.code, made.err]).toEqual([0, expect.stringContaining('The cluster has only 1 member')]);
  await Promise.all([1, 2].map((i) => run(['restore', 'all', '--dir', `p${i}`, '--part', `${i}/2`], { cwd })));
  const { out } = await script(store, ['spaces list --dir p1', 'spaces list --dir p2'], cwd);
  expect(out.trim().split('\n').toSorted()).toEqual(names);

  const linesFor = (name: string) => [`spaces usage ${name}`, `export --space ${name}`, `backup one --space ${name}`];
  const typo = await script(store, [...linesFor('typo'), ...linesFor('a')], cwd);
  expect([typo.code, typo.err.match(/has no keys.* Check its name/g)?.length]).toEqual([0, 3]);
  expect((await run(['restore', 'one', '--dir', 'r'], { cwd })).out).toContain('restored the backup as new node');
});

test('an empty result keeps a copy of the file that it replaces, unless that is waived', async () => {
  const cwd = temporaryDir();
  const [store] = (await openCluster(1, { copies: 1 })) as [Store];
  const commands = (more: string) =>
    ['export --out j', 'export --format csv --out c', 'backup b'].map((each) => `${each} ${more}`);
  const contents = (end = '') => ['j', 'c', 'b'].map((name) => readFileSync(join(cwd, name + end), 'latin1'));
  await script(store, ['set k 1 --space a', ...commands('--space a')], cwd);
  const before = contents();
  // The second round keeps no copy, because the files have nothing to lose.
  const typo = [...commands('--space typo'), ...commands('--space typo'), 'export typo/ --space a --out j'];
  const warned = await script(store, typo, cwd);
  expect([warned.code, warned.err.match(/is kept as/g)?.length], warned.err).toEqual([0, 3]);
  expect(contents().filter((text) => before.includes(text))).toEqual([]);
  expect(contents('.before-empty')).toEqual(before);
  const waived = await script(store, [...commands('--space a'), ...commands('--space new --allow-empty')], cwd);
  expect([waived.code, waived.err.includes('is kept as')], waived.err).toEqual([0, false]);
});

test("the backup of an empty node keeps a copy of another node's, unless that is waived", async () => {
  const cwd = temporaryDir();
  const [[spaced], [emptySpaced]] = (await Promise.all([openCluster(1), openCluster(1)])) as [[Store], [Store]];
  const empty = await openMember();
  await script(spaced, ['set k 1 --space a'], cwd);
  for (const line of ['backup b', 'backup b --cluster', `backup b --url ${urlOf(empty)}`]) {
    await script(spaced, ['backup b'], cwd);
    const before = readFileSync(join(cwd, 'b'), 'latin1');
    const warned = await script(emptySpaced, [line, line], cwd);
    expect([warned.code, warned.err.match(/is kept as/g)?.length], warned.err).toEqual([0, 1]);
    // A node that loses its directory again has yet another id.
    const again = await script(await openMember(), ['backup b'], cwd);
    expect(again.code, again.err).toBe(0);
    expect(readFileSync(join(cwd, 'b.before-empty'), 'latin1')).toBe(before);
    rmSync(join(cwd, 'b.before-empty'));
  }
  // No copy is kept of a new file, of the node's own backup, or if the node has data in a space.
  const more = ['backup new', 'backup b', `backup b --url ${urlOf(spaced)}`, 'backup b --allow-empty'];
  await script(empty, ['backup b --allow-empty'], cwd);
  const quiet = await script(empty, more, cwd);
  expect([quiet.code, quiet.err.includes('is kept as')], quiet.err).toEqual([0, false]);
});

test('moves are grouped by member, and each problem names its members', () => {
  const counts = { standing: 'active', isReachable: true, owned: 0, ready: 0, pending: 0, draining: 0, alone: 0 };
  const member = (node: string, more: Partial<MemberPlacement>) => ({ node, ...counts, ...more }) as MemberPlacement;
  const spaces = summarize({
    copies: 3,
    slots: 1_024,
    unknownSlots: 0,
    unavailableSlots: 0,
    oneZoneSlots: 0,
    members: [
      member('a', { owned: 1_024, ready: 24, pending: 1_000 }),
      member('b', { owned: 1_024, ready: 1_024, isReachable: false }),
      member('c', { standing: 'unaware', isReachable: false }),
    ],
    moves: Array.from({ length: 1_000 }, (_, i) => ({ node: 'a', direction: 'in', waitsFor: [i < 400 ? 'b' : 'a'] })),
    local: { stored: 5, loaded: 1, guests: 2 },
  });
  const members = ['ann', 'bob\u001b', 'cem'].map((name) => ({ node: name[0], name, peer: { link: 'equal' } }));
  const status = { members, spaces } as unknown as Required<Status>;
  expect(placementLines(status).map((line) => line.replace(/(?<=\.) .*/, '').replace(/ +/g, ' '))).toEqual([
    '! 400 moves are stuck on unreachable members: "bob\\u001b".',
    '! Each space needs 3 copies, but only 2 members can own slots.',
    'spaces each on 3 members; 5 stored here, 1 loaded, 2 guest copies',
    'placement 1,000 moves left',
    '',
    'MEMBER STANDING SHARE OWNED READY PENDING DRAINING IN PLACE',
    '"bob\\u001b" active, unreachable 100 % 1024 1024 0 0 100 %',
    'ann active 100 % 1024 24 1000 0 2 %',
    'cem unaware, unreachable 0 % 0 0 0 0',
    '',
    'MEMBER MOVE SLOTS WAITS FOR',
    'ann gains 1000 "bob\\u001b" (400, unreachable), ann (600)',
  ]);
  expect(spacesProblemsOf({ ...status, spaces: { ...spaces, moves: [] } }).at(-1)?.text).toContain('2 guest copies');
  // A zone is whatever its member announces.
  const zoned = { ...spaces, members: [member('a', { zone: 'x\u001b[2J\n', weight: 1 })] };
  expect(placementLines({ ...status, spaces: zoned })).toContainEqual(expect.stringContaining('"x\\u001b[2J\\n"'));
});
