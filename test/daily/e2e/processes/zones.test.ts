/**
 * A cluster of real processes grows from one copy to three, loses a whole zone, and returns to one copy. All the while,
 * leaves write to their spaces on a quorum, and files upload from a leaf and over HTTP. Nothing that was acknowledged is lost.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { filesOf } from '../../../../src/app/files/index.ts';
import { issueToken, type Space, type Store } from '../../../../src/index.ts';
import { Random } from '../../../../src/testing/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { contentsOf, digestOf, digestOfBlob } from '../../../support/features/files.ts';
import { KEY, type Member, THIS_BUILD, wireMembers } from '../../../support/processes/member-processes.ts';
import { PATIENT } from '../../../support/features/spaces.ts';
import { findingsInDir } from '../../../support/storage/findings.ts';
import { afterEachTidy, codeOf, later, openStore } from '../../../support/stores.ts';

afterEachTidy();

const SPACES = Array.from({ length: 6 }, (_, i) => `team:${i}`);
const TOKEN = issueToken(KEY, { user: 'load', spaces: [{ prefix: 'team:', mode: 'write' }] });
const QUORUM = { w: 'quorum', timeoutMs: 2_000 } as const;
const WAIT = { timeoutMs: 30_000 } as const;
/** The errors that a move or a lost member may cause. The operation's outcome is then unknown. */
const EXPECTED =
  /^(QuorumNotReached|Unreachable|Timeout|HoldersChanged|SpaceUnavailable|OutcomeUnknown|NotReady|FileUnavailable)$/;

const clientOf = ({ port }: Member): Client => new Client(`http://127.0.0.1:${port}`, { token: TOKEN });
/** Two chunks. */
const fileOf = (number: number): Uint8Array<ArrayBuffer> => contentsOf(65_000 + number, number);

interface Device {
  readonly store: Store;
  /** All of `SPACES`, open. */
  readonly spaces: readonly Space[];
}

const spaceOf = ({ spaces }: Device, name: string): Space => spaces[SPACES.indexOf(name)] as Space;

class Load {
  readonly errors: string[] = [];
  /** By space, the numbers of the set elements and of the files that were acknowledged. */
  readonly acknowledged = new Map(SPACES.map((name) => [name, { elements: [] as number[], files: [] as number[] }]));
  /** The members that take uploads. */
  members: readonly Member[] = [];
  readonly #random = new Random(1);
  readonly #retired = new Set<Device>();
  #number = 0;
  #isRunning = false;
  #loops: Promise<void>[] = [];

  take(): void {}

  start(devices: readonly Device[]): void {
    this.#isRunning = true;
    later(() => this.stop());
    const add = (device: Device): Promise<void> =>
      this.#repeat(
        'elements',
        (name, number) => spaceOf(device, name).with(QUORUM).set('set').add(number),
        () => this.#retired.has(device),
      );
    const upload = (name: string, number: number) =>
      clientOf(this.#random.pick(this.members)).space(name).files.put(`file ${number}`, fileOf(number), QUORUM);
    const put = (device: Device): Promise<void> =>
      this.#repeat(
        'files',
        (name, number) => filesOf(spaceOf(device, name)).put(`file ${number}`, fileOf(number), QUORUM),
        () => this.#retired.has(device),
      );
    this.#loops = [...devices.map(add), put(devices[0] as Device), this.#repeat('files', upload)];
  }

  /** Closes a device for good. */
  retire(device: Device): Promise<void> {
    this.#retired.add(device);
    return device.store.close();
  }

  async stop(): Promise<void> {
    this.#isRunning = false;
    await Promise.all(this.#loops);
  }

  /** Resolves when every space has acknowledged an element and a file that were begun after this call. */
  async progress(): Promise<void> {
    const before = this.#number;
    await eventually(() => {
      const isBehind = (numbers: number[]): boolean => !numbers.some((number) => number > before);
      const waiting = [...this.acknowledged].filter(([, { elements, files }]) => isBehind(elements) || isBehind(files));
      expect(waiting.map(([name]) => name)).toEqual([]);
    });
    expect(this.errors).toEqual([]);
  }

  async #repeat(
    kind: 'elements' | 'files',
    write: (name: string, number: number) => PromiseLike<unknown>,
    isGone = () => false,
  ) {
    for (let turn = 0; this.#isRunning && !isGone(); turn++) {
      const [name, number] = [SPACES[turn % SPACES.length] as string, ++this.#number];
      try {
        await write(name, number);
        this.acknowledged.get(name)?.[kind].push(number);
      } catch (error) {
        if (!isGone() && !EXPECTED.test(String(codeOf(error)))) this.errors.push(`${kind}: ${String(error)}`);
      }
      // A pause, so that the load leaves the processor to the moves.
      await sleep(kind === 'files' ? 100 : 20);
    }
  }
}

async function openDevice(join: readonly string[]): Promise<Device> {
  const store = await openStore({ ...PATIENT, role: 'leaf', storage: 'memory', token: TOKEN, join });
  return { store, spaces: await Promise.all(SPACES.map((name) => store.space(name))) };
}

/** Waits until these members, and no others, hold each slot `copies` times. */
async function settled(members: readonly Member[], copies: number): Promise<void> {
  for (const member of members)
    await eventually(async () => {
      await sleep(200);
      const { moves, slots, members: shares } = await member.ask('placement');
      const counts = shares.map(({ ready }) => ready).filter((ready) => ready > 0);
      const total = counts.reduce((sum, ready) => sum + ready, 0);
      expect([moves.length, counts.length, total]).toEqual([0, members.length, copies * slots]);
    });
}

/** Reads everything at a quorum, on a new device. */
async function expectWhole(url: string, acknowledged: Load['acknowledged']): Promise<void> {
  const { store, spaces } = await openDevice([url]);
  for (const space of spaces) {
    const { elements = [], files = [] } = acknowledged.get(space.name) ?? {};
    await space.refresh('set', { r: 'quorum', ...WAIT });
    const found = new Set(space.set('set').values());
    expect(
      elements.filter((number) => !found.has(number)),
      space.name,
    ).toEqual([]);
    for (const number of files) {
      await space.refresh(`file ${number}`, { r: 'quorum', ...WAIT });
      expect(await digestOfBlob(await filesOf(space).get(`file ${number}`, WAIT))).toBe(digestOf(fileOf(number)));
    }
  }
  await store.close();
}

test.skipIf(process.platform === 'win32')(
  'changing the copies and losing a zone lose no acknowledged write or file',
  { timeout: 300_000 },
  async () => {
    const load = new Load();
    const members = await wireMembers(['a', 'b', 'c', 'd'], load);
    const [a, b, c, d] = members as [Member, Member, Member, Member];
    const start = (member: Member, zone: string) => member.start(THIS_BUILD, { spaces: { zone } });
    const urls = await Promise.all(members.map((member) => member.entrance()));
    await start(a, 'x');
    await a.ask('enableSpaces', 1);
    load.members = [a];
    const devices = [await openDevice(urls), await openDevice(urls)];
    load.start(devices);
    await load.progress();

    await Promise.all([start(b, 'x'), start(c, 'y'), start(d, 'z')]);
    // The number changes while the newcomers are still taking their slots.
    await eventually(async () => {
      expect((await a.ask('look')).up).toBe(4);
      await a.ask('setCopies', 3);
    });
    load.members = members;
    await settled(members, 3);
    expect((await c.ask('placement')).oneZoneSlots).toBe(0);
    await load.progress();

    // A device would send its writes again and so hide a loss. The first one is therefore lost with the zone.
    await Promise.all([a.kill(), b.kill(), load.retire(devices[0] as Device)]);
    load.members = [c, d];
    await load.progress();

    // The zone does not return.
    for (const { id } of [a, b]) await c.ask('remove', id);
    await eventually(() => d.ask('setCopies', 1));
    await settled([c, d], 1);
    await load.progress();
    await load.stop();
    await expectWhole(urls[2] as string, load.acknowledged);
    for (const member of [c, d]) {
      expect(await member.ask('refusals')).toEqual([]);
      await member.ask('close');
      expect(await findingsInDir(member.dir)).toEqual([]);
    }
    expect(load.errors).toEqual([]);
  },
);
