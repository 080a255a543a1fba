/**
 * Placement between real processes, with the production limits. Clients add and remove set elements on a quorum, through
 * the library and over HTTP, at any member. Meanwhile members join, are killed, are partitioned, leave and are removed.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, test } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { issueToken, openReadOnly } from '../../../../src/index.ts';
import { Random } from '../../../../src/testing/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { KEY, type Member, wireMembers } from '../../../support/processes/member-processes.ts';
import { afterEachTidy, later } from '../../../support/stores.ts';

afterEachTidy();

const SPACES = Array.from({ length: 24 }, (_, i) => `team:${i}`);
const TOKEN = issueToken(KEY, { user: 'load', spaces: [{ prefix: 'team:', mode: 'write' }] });
/** The errors that a fault may cause. The operation's outcome is then unknown. */
const EXPECTED =
  /QuorumNotReached|Unreachable|Timeout|Leaving|Closing|StorageClosed|HoldersChanged|SpacesOff|NotReady|SpaceUnavailable|OutcomeUnknown|has ended/;

/** What clients were told about one space's set. */
class Ledger {
  /** Acknowledged as added, and nobody has tried to remove them. */
  readonly present = new Set<number>();
  /** Acknowledged as removed. */
  readonly absent = new Set<number>();

  /** Call when a read begins. The function returns what is wrong with its result. */
  expecting(): (elements: readonly unknown[]) => string[] {
    const [present, absent] = [[...this.present], [...this.absent]];
    return (elements) => [
      ...present.filter((n) => this.present.has(n) && !elements.includes(n)).map((n) => `${n} is missing`),
      ...absent.filter((n) => elements.includes(n)).map((n) => `${n} has returned`),
    ];
  }
}

interface Way {
  change(space: string, element: number, isAdded: boolean): Promise<unknown>;
  elements(space: string): Promise<readonly unknown[]>;
}

/** A member that is not a holder opens a guest copy. */
const library = (member: Member): Way => ({
  change: (...values) => member.ask('change', ...values),
  elements: (space) => member.ask('elements', space),
});

/** A member that is not a holder forwards the request. */
function http({ port }: Member): Way {
  const client = new Client(`http://127.0.0.1:${port}`, { token: TOKEN });
  const setIn = (space: string) => client.space(space).set('set');
  const timeoutMs = 1_500;
  return {
    async change(space, element, isAdded) {
      if (isAdded) return setIn(space).add(element, { w: 'quorum', timeoutMs });
      // The session makes the removal see what the read saw, whichever holder runs it.
      const session = client.space(space).session().set('set');
      await session.get({ r: 'quorum', timeoutMs });
      return session.remove(element, { w: 'quorum', timeoutMs });
    },
    elements: (space) => setIn(space).get({ r: 'quorum', timeoutMs }),
  };
}

class Load {
  readonly errors: string[] = [];
  readonly ledgers = new Map(SPACES.map((space) => [space, new Ledger()]));
  /** The members that clients use. */
  members: readonly Member[] = [];
  readonly #random = new Random(1);
  readonly #counts = { added: 0, removed: 0, read: 0 };
  #element = 0;
  #clients: Promise<void>[] = [];

  take(): void {}

  start(): void {
    this.#clients = Array.from({ length: 4 }, () => this.#run());
    later(() => (this.members = []));
  }

  async stop(): Promise<void> {
    this.members = [];
    await Promise.all(this.#clients);
  }

  /** Resolves after some more operations of each kind have succeeded. */
  async progress(): Promise<void> {
    const before = Object.values(this.#counts);
    await eventually(() => {
      for (const [i, count] of Object.values(this.#counts).entries())
        expect(count).toBeGreaterThan((before[i] as number) + 3);
    });
    expect(this.errors).toEqual([]);
  }

  async #run(): Promise<void> {
    while (this.members.length > 0) {
      const member = this.#random.pick(this.members);
      const way = this.#random.pick([library, http]);
      await this.#step(way(member), this.#random.pick(SPACES), `${way.name} at ${member.name}`).catch(
        (error: Error & { code?: string }) => {
          if (!EXPECTED.test(`${error.code} ${error.message}`))
            this.errors.push(`${way.name}: ${error.code} ${error.message}`);
        },
      );
      // A pause, so that the load leaves the processor to the moves.
      await sleep(10);
    }
  }

  async #step(way: Way, space: string, where: string): Promise<void> {
    const ledger = this.ledgers.get(space) as Ledger;
    const kind = this.#random.pick(['added', 'added', 'removed', 'read', 'read'] as const);
    if (kind === 'read') {
      const wrongIn = ledger.expecting();
      for (const wrong of wrongIn(await way.elements(space))) this.errors.push(`${space}, ${where}: ${wrong}`);
    } else if (kind === 'added') {
      const element = ++this.#element;
      await way.change(space, element, true);
      ledger.present.add(element);
    } else {
      const [element] = ledger.present;
      if (element === undefined) return;
      ledger.present.delete(element);
      await way.change(space, element, false);
      ledger.absent.add(element);
    }
    this.#counts[kind]++;
  }
}

/** Waits until each member sees every slot on its owners, and these members as the only ones with slots. */
async function settled(members: readonly Member[]): Promise<void> {
  const ids = members.map(({ id }) => id).toSorted();
  for (const member of members) {
    await eventually(async () => {
      await sleep(100);
      const { moves, members: shares } = await member.ask('placement');
      expect(moves.length).toBe(0);
      expect(shares.flatMap(({ node, ready }) => (ready > 0 ? [node] : [])).toSorted()).toEqual(ids);
    });
  }
}

/** Resolves once the member has begun to take slots. */
const moving = (member: Member): Promise<void> =>
  eventually(async () => {
    const share = (await member.ask('placement')).members.find(({ node }) => node === member.id);
    expect((share?.pending ?? 0) + (share?.ready ?? 0)).toBeGreaterThan(0);
  });

describe.skipIf(process.platform === 'win32')('spaces between processes', { timeout: 480_000 }, () => {
  test('the ledger notices a stale read and a returning element', () => {
    const ledger = new Ledger();
    ledger.present.add(1);
    ledger.absent.add(2);
    expect(ledger.expecting()([1, 3])).toEqual([]);
    expect(ledger.expecting()([2])).toEqual(['1 is missing', '2 has returned']);
  });

  test('joins, kills, a partition, a departure and a removal lose nothing, and end on the owners', async () => {
    const load = new Load();
    const members = await wireMembers(['a', 'b', 'c', 'd', 'e'], load);
    const [a, b, c, d, e] = members as [Member, Member, Member, Member, Member];
    for (const member of [a, b, c]) await member.start();
    await eventually(async () => expect((await a.ask('look')).up).toBe(3));
    await a.ask('enableSpaces', 3);
    load.members = [a, b, c];
    load.start();
    await load.progress();

    // A source and then the newcomer are killed in the middle of a move.
    await d.start();
    await moving(d);
    load.members = [b, c];
    await Promise.all([a.kill(), d.kill()]);
    for (const member of [a, d]) await member.start();
    load.members = [a, b, c, d];
    await load.progress();

    // The next newcomer arrives while a holder is cut off, silently at first.
    const cables = [...b.inbound, ...b.outbound];
    for (const cable of cables) cable.freeze();
    await e.start();
    await moving(e);
    load.members = members;
    await load.progress();
    for (const cable of cables) cable.cut();
    for (const cable of cables) cable.mend();
    await settled(members);

    const leaving = a.ask('leave');
    await load.progress();
    await leaving;
    load.members = [b, d, e];
    await c.kill();
    await b.ask('remove', c.id);
    await load.progress();
    await load.stop();
    await settled([b, d, e]);

    // A wiped member returns under a new id, so that the spaces are spread again.
    await c.wipe();
    await c.start();
    const remaining = [b, c, d, e];
    await settled(remaining);
    for (const member of remaining)
      await eventually(async () =>
        expect((await member.ask('placement')).local).toMatchObject({ guests: 0, fetching: 0 }),
      );
    const owners = await Promise.all(
      SPACES.map(async (space) => (await b.ask('where', space)).holders.map(({ node }) => node)),
    );
    for (const member of remaining) await member.ask('close');
    for (const member of remaining) {
      await using store = await openReadOnly({ dir: member.dir });
      const owned = SPACES.filter(
        (space, i) => owners[i]?.includes(member.id) && load.ledgers.get(space)?.present.size !== 0,
      );
      const { names } = await store.spaces.list();
      expect(names).toEqual(expect.arrayContaining(owned));
      expect(names.filter((space) => !owners[SPACES.indexOf(space)]?.includes(member.id))).toEqual([]);
      for (const name of names) {
        const elements = [...(await store.space(name)).set('set').values()];
        expect(load.ledgers.get(name)?.expecting()(elements), `${name} on ${member.name}`).toEqual([]);
      }
    }
    expect(owners.map((nodes) => nodes.length)).toEqual(SPACES.map(() => 3));
    expect(load.errors).toEqual([]);
  });
});
