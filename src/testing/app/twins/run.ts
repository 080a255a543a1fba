/**
 * One of the two runs of a story. They are the same until the members come back. From then on, no timing may decide the
 * result, so a device with unsent writes returns while all else is at rest. Only the restored runs have crashes.
 *
 * twins.ts compares the two runs, and story.ts has the phases of a story. A run is *at rest* when the devices that are
 * online are in sync, and the members have stopped changing.
 */
import { SimulationFailure } from '../../kit/failure.ts';
import { dotOfId } from '../../../core/cluster/notices.ts';
import { replaceGlobals } from '../globals.ts';
import { violation } from '../laws.ts';
import { engineOf } from '../ledger.ts';
import { FAST, SLOW } from '../network.ts';
import { differenceOf, differing, type Facts, nameOfRefusal, recordsOf, shownIn, stocksOf } from './facts.ts';
import { Leaf, whereOf } from './leaf.ts';
import { type Member, Members, type Way } from './members.ts';
import { makeMistakes } from './mistake.ts';
import type { Stage } from './stage.ts';
import { isUnder, type Phase, type Return, spacesOf, type TwinStep } from './story.ts';

export interface Outcome {
  /** What the members and devices held during the outage. */
  readonly before: Facts;
  /** Whether the members had any record at their loss that the backup lacks. */
  readonly isBackupStale: boolean;
  /**
   * The members' records at their loss, of the rows with a refusal that is newer than the backup. A refusal counts only
   * if another user has unsent writes, to any row.
   */
  readonly rewritten: Facts;
  /** The results of `makeMistakes`. */
  readonly mistakes: readonly string[];
  readonly end: Facts;
  /** The users whose unsent writes may have got their validation results by the order of the returns. */
  readonly doubtful: ReadonlySet<string>;
  /** The refusals of writes that were not confirmed before the loss: the user, by the name in `end`. */
  readonly lateRefusals: ReadonlyMap<string, string>;
}

type Ending = Pick<Outcome, 'end' | 'doubtful' | 'lateRefusals'>;

/** How long a wait for rest may take, and how often it looks. The limit covers the longest pause between two dials. */
const SETTLE_MS = 90_000;
const POLL_MS = 500;
/** How long nothing may change. A device starts some work a few seconds after it has synced. */
const QUIET_MS = { serving: 1_000, returning: 4_000, keeping: 20_000 };
/** Actions that wait for a member give up in this time. */
const OUTAGE_MS = 12_000;
/** How long a crashed process stays down. */
const DOWN_MS = 300;

export class Run {
  readonly #stage: Stage;
  readonly #mistakes: string[] = [];
  readonly #way: Way;
  readonly #members: Members;
  readonly #leaves: readonly Leaf[];
  /** The devices that were in sync at the loss. */
  readonly #current = new Set<Leaf>();
  /** The devices whose unsent writes may get other validation results after a restore. */
  readonly #doubtful = new Set<Leaf>();
  /** No device has returned since the last wait for rest. */
  #isAtRest = true;
  /** The cluster is restored, and the recovery window has yet to open. */
  #isUndecided = false;

  constructor(stage: Stage, way: Way) {
    this.#stage = stage;
    this.#way = way;
    this.#members = new Members(stage);
    this.#leaves = stage.roles.map((role) => new Leaf(stage, role));
  }

  /** Rejects if the run fails by itself. The stores own nothing real, so they are not closed. */
  async play(story: readonly TwinStep[]): Promise<Outcome> {
    const { scheduler, process, page } = this.#stage;
    const restoreGlobals = replaceGlobals(page !== undefined);
    let outcome!: Outcome;
    try {
      await scheduler.run(process, async () => void (outcome = await this.#play(story)));
    } finally {
      restoreGlobals();
    }
    return outcome;
  }

  async #play(story: readonly TwinStep[]): Promise<Outcome> {
    const stage = this.#stage;
    const take = async (phase: Phase): Promise<void> => {
      for (const step of story.filter((each) => each.phase === phase))
        await stage.limited(`Step ${step.number}`, () => this.#take(step));
    };
    await stage.limited('The start', () => this.#begin());
    await take('early');
    await this.#members.backUp();
    const saved = this.#records(this.#members.first);
    const savedRefusals = new Set(this.#leaves.flatMap(({ listed }) => [...listed.keys()]));
    await take('late');
    await stage.limited('The loss', () => this.#lose());
    const before = this.#records(this.#members.first);
    const lacked = differing(saved, before);
    for (const _ of lacked) stage.note(null, 'records that the backup lacks');
    await take('outage');
    await stage.process.sleep(OUTAGE_MS);
    for (const { name, space, data } of this.#leaves.flatMap(({ views }) => views))
      for (const fact of recordsOf(data, [''], `${whereOf(space)} on ${name}`)) before.set(...fact);
    const rewritten = this.#rewrittenAmong(before, savedRefusals);
    await take('mistake');
    // No step has this seed, so the new members get new ids.
    stage.step.seed = 2 ** 33;
    this.#isUndecided = this.#way === 'plain restore';
    if (this.#way === 'restart') stage.note('the members restart');
    else stage.note(`the cluster is restored${this.#isUndecided ? ' without a recovery window' : ''}`);
    await stage.limited(`The ${this.#way}`, () => this.#members.comeBack(this.#way));
    await take('return');
    stage.step.label = 'end';
    const ending = await stage.limited('The end', () => this.#end());
    return { before, isBackupStale: lacked.length > 0, rewritten, mistakes: this.#mistakes, ...ending };
  }

  #rewrittenAmong(records: Facts, savedRefusals: ReadonlySet<string>): Facts {
    const refusals = this.#leaves
      .filter((leaf) => this.#leaves.some((other) => other !== leaf && !other.isSent))
      .flatMap(({ listed }) => [...listed].flatMap(([id, refusal]) => (savedRefusals.has(id) ? [] : refusal)));
    const isRefused = (name: string): boolean =>
      refusals.some(({ space, item }) => name.startsWith(`${item.key}.`) && name.endsWith(whereOf(space)));
    return new Map([...records].filter(([name]) => isRefused(name)));
  }

  async #end(): Promise<Ending> {
    for (const leaf of this.#leaves) if (!leaf.line.isUp) await this.#return(leaf);
    for (const { line } of this.#leaves) line.speed = FAST;
    if (!this.#isAtRest) await this.#settle('returning');
    if (this.#isUndecided) await this.#openWindow();
    this.#checkNoneAwaited();
    // A device must have returned its closed spaces by itself.
    await this.#members.resume();
    for (const leaf of this.#leaves) await leaf.openSpaces();
    await this.#settle('returning');
    this.#checkConverged();
    const ending = await this.#ending();
    // These writes differ between the runs. They only show that the cluster works.
    for (const leaf of this.#leaves) leaf.act('act', this.#stage.process.random.int(2 ** 32));
    await this.#settle('serving');
    this.#checkConverged();
    return ending;
  }

  /** ⚑ history-kept: if a device has erased anything so far, the run ends differently. */
  async #openWindow(): Promise<void> {
    for (const leaf of this.#leaves) if (leaf.keepsLost) this.#stage.note(null, 'devices that kept lost data');
    for (const { line } of this.#leaves) line.cut(false);
    this.#stage.note('the recovery window opens');
    await this.#members.openWindow();
    this.#isUndecided = false;
    await this.#settle('returning');
    const unsentLast = this.#leaves.toSorted((a, b) => Number(b.isSent) - Number(a.isSent));
    for (const leaf of unsentLast) await this.#return(leaf);
    await this.#settle('returning');
  }

  async #begin(): Promise<void> {
    const { app } = this.#stage;
    await this.#members.found();
    for (const space of spacesOf(app)) await this.#members.call('`setup`', space, (member) => app.setup?.(member));
    for (const leaf of this.#leaves) {
      const rights = Array.from(leaf.role.access, ([space, { write }]) => JSON.stringify(write) + whereOf(space));
      this.#stage.note(`${leaf.user} may write ${rights.join(', ') || 'nothing'}`);
      await leaf.start();
      await leaf.openSpaces();
    }
    await this.#settle('serving');
  }

  async #take(step: TwinStep): Promise<void> {
    const stage = this.#stage;
    const leaf = this.#leaves.find(({ user }) => user === step.user) as Leaf;
    stage.step = { label: `${step.number}.`, seed: step.seed };
    switch (step.type) {
      case 'act':
        for (let i = 0; i < step.count; i++) {
          leaf.act('act', step.seed + i);
          await stage.process.sleep(1);
        }
        break;
      case 'undo':
      case 'redo':
        leaf.act(step.type, step.seed);
        break;
      case 'script':
        await this.#members.runScript(step.seed);
        break;
      case 'offline':
        if (!step.isAbrupt) await this.#settle('serving');
        // A member may have validated a write whose validation result the device lacks. Nothing else holds that validation result.
        if (leaf.line.isUp && !leaf.isSent) this.#doubtful.add(leaf);
        stage.note(`${leaf.user} goes offline${step.isAbrupt ? ' abruptly' : ''}`, 'times offline');
        leaf.line.cut(false);
        break;
      case 'online':
        stage.note(`${leaf.user} is online`);
        await leaf.goOnline();
        break;
      case 'restart':
        stage.note(`the app of ${leaf.user} ${step.isCrash ? 'crashes' : 'closes'}, and starts again`, 'restarts');
        if (step.isCrash) leaf.crash();
        else await leaf.close();
        await leaf.start();
        await leaf.openSpaces();
        break;
      case 'mistake':
        this.#mistakes.push(...makeMistakes(stage, leaf, this.#leaves, step.seed));
        break;
      case 'return':
        await this.#return(leaf, step);
    }
    await stage.process.sleep(step.pauseMs);
  }

  async #lose(): Promise<void> {
    for (const leaf of this.#leaves.filter(({ role, line }) => role.isKeeper && !line.isUp)) {
      this.#stage.note(`${leaf.user} is online`);
      await leaf.goOnline();
    }
    await this.#settle('serving');
    for (const leaf of this.#leaves) if (leaf.line.isUp) this.#current.add(leaf);
    const behind = this.#leaves.filter((leaf) => !this.#current.has(leaf));
    for (const _ of behind) this.#stage.note(null, 'devices behind');
    this.#stage.note(`the members are lost${behind.map(({ user }) => `, ${user} is behind`).join('')}`);
    for (const { line } of this.#leaves) line.cut(false);
    for (const member of this.#members.all) this.#members.stop(member);
  }

  async #return(leaf: Leaf, step?: Return): Promise<void> {
    const stage = this.#stage;
    const { isSent, user } = leaf;
    if (step?.areSpacesClosed) await leaf.close().then(() => leaf.start());
    if (!isSent && !this.#isAtRest) await this.#settle('returning');
    leaf.line.speed = step?.isSlow ? SLOW : FAST;
    await leaf.goOnline();
    this.#isAtRest = false;
    const details = [
      !isSent && 'unsent writes',
      step?.isSlow && 'a slow line',
      step?.areSpacesClosed && 'closed spaces',
    ];
    stage.note(`${user} returns${details.map((each) => (each ? `, with ${each}` : '')).join('')}`);
    if (!isSent) stage.note(null, 'returns with unsent writes');
    if (!isSent && (this.#isUndecided || !this.#isAllBack)) this.#doubtful.add(leaf);
    if (step !== undefined && step.crash !== 'nothing' && this.#way !== 'restart') await this.#crash(leaf, step);
    if (!isSent) await this.#settle('returning');
  }

  /** The devices that are online and were in sync at the loss have every key open. */
  get #isAllBack(): boolean {
    const back = this.#leaves.filter((leaf) => leaf.line.isUp && this.#current.has(leaf) && leaf.views.length > 0);
    return spacesOf(this.#stage.app).every((space) =>
      this.#writable(space).every((prefix) => isUnder(prefix, this.#writable(space, back))),
    );
  }

  /** A device can return only what its token may write. So the law covers the keys under these prefixes. */
  #writable(space: string | undefined, leaves = this.#leaves): string[] {
    return leaves.flatMap(({ role }) => role.access.get(space)?.write ?? []);
  }

  async #crash(leaf: Leaf, { crash, messageCount, areSpacesClosed }: Return): Promise<void> {
    const stage = this.#stage;
    const { line } = leaf;
    let left = messageCount;
    line.onDelivered = () => {
      if (left-- !== 0) return;
      const member = this.#members.all.find((each) => [...line.ends].some(({ peer }) => peer === each.line));
      if (crash === 'member') this.#members.stop(member ?? this.#members.first);
      else if (crash === 'leader') leaf.crashLeader();
      else leaf.crash();
      stage.note(`the ${crash} crashes after ${messageCount + 1} messages of ${leaf.user}`, `crashes of a ${crash}`);
    };
    await stage.until(() => left < 0 || leaf.lag === undefined, SETTLE_MS);
    line.onDelivered = undefined;
    await stage.process.sleep(DOWN_MS);
    await this.#members.restart();
    await leaf.revive();
    if (!areSpacesClosed) await leaf.openSpaces();
  }

  /** Waits until the devices that are online are in sync, and the members have stopped changing. */
  async #settle(phase: 'serving' | 'returning'): Promise<void> {
    const { scheduler } = this.#stage;
    const online = this.#leaves.filter(({ line }) => line.isUp);
    const copies = this.#members.all.flatMap((member) => [...member.copies.values()]);
    let [facts, sinceMs] = [new Map() as Facts, scheduler.nowMs];
    const isAtRest = (): boolean => {
      const now = new Map(copies.flatMap((data, i) => [...recordsOf(data, [''], ` ${i}`)]));
      const isLagging = (leaf: Leaf): boolean => leaf.lag !== undefined && !(this.#isUndecided && leaf.keepsLost);
      if (online.some(isLagging) || differing(facts, now).length > 0) sinceMs = scheduler.nowMs;
      facts = now;
      return scheduler.nowMs - sinceMs >= QUIET_MS[this.#isUndecided ? 'keeping' : phase];
    };
    await this.#stage.until(isAtRest, SETTLE_MS, POLL_MS);
    this.#isAtRest = true;
    if (phase === 'returning') return;
    for (const leaf of online) {
      this.#doubtful.delete(leaf);
      for (const { space, data } of leaf.views) leaf.confirmed.set(space, engineOf(data).clock.clone());
    }
  }

  #records({ copies }: Member): Facts {
    return new Map([...copies].flatMap(([space, data]) => [...recordsOf(data, this.#writable(space), whereOf(space))]));
  }

  /**
   * An operator closes the recovery window when no device is awaited. So once all devices are back, each member must
   * list them as returned.
   */
  #checkNoneAwaited(): void {
    for (const { name, line, store } of this.#members.all) {
      const { devices = [] } = line.process.run(() => store.status()).recovery ?? {};
      const left = devices.find(({ state }) => state !== 'returned');
      if (left !== undefined)
        throw violation(15, `All devices are back, but ${name} lists that of ${left.user} as "${left.state}".`);
    }
  }

  #checkConverged(): void {
    const { first, all } = this.#members;
    const check = (name: string, actual: Facts, expected: Facts): void => {
      const difference = differenceOf(actual, expected, `on ${first.name}`);
      if (difference !== undefined) throw violation(15, `After the ${this.#way}, ${name} differs:${difference}`);
    };
    const lag = this.#leaves.map((leaf) => leaf.lag).find(Boolean);
    if (lag !== undefined)
      throw violation(15, `${SETTLE_MS / 1_000} s after the ${this.#way} and all returns, ${lag}.`);
    for (const member of all) check(member.name, this.#records(member), this.#records(first));
    for (const { role, views } of this.#leaves)
      for (const { name, space, data } of views) {
        const [read, write] = [role.access.get(space)?.read ?? [], this.#writable(space)];
        const both = [...read.filter((each) => isUnder(each, write)), ...write.filter((each) => isUnder(each, read))];
        const expected = recordsOf(first.copies.get(space) as typeof data, both, whereOf(space));
        check(name, recordsOf(data, both, whereOf(space)), expected);
      }
  }

  async #ending(): Promise<Ending> {
    const { first } = this.#members;
    const [facts, lateRefusals] = [[...this.#records(first)], new Map<string, string>()];
    for (const [space, data] of first.copies)
      facts.push(...(await first.line.process.run(() => stocksOf(data, this.#writable(space), whereOf(space)))));
    for (const leaf of this.#leaves) {
      for (const { space, item } of leaf.listed.values()) {
        const name = nameOfRefusal(leaf.user, space, item);
        facts.push([name, `listed ${facts.filter(([other]) => other === name).length + 1} times`]);
        if (!leaf.confirmed.get(space)?.has(...dotOfId(item.id))) lateRefusals.set(name, leaf.user);
      }
      for (const view of leaf.views) facts.push(...shownIn(view, this.#writable(view.space)));
      for (const { space, what, isKept } of leaf.expected) {
        const view = leaf.views.find((each) => each.space === space);
        const isFound = await view?.process.run(() => isKept(first.copies.get(space) as typeof view.data, view.data));
        facts.push([`${what} of ${leaf.user}${whereOf(space)}`, isFound ? 'kept' : 'lost']);
      }
    }
    const { app } = this.#stage;
    for (const space of spacesOf(app)) {
      const result = await this.#members.call('`invariant`', space, (member) => app.invariant?.(member));
      if (result !== false && typeof result !== 'string') continue;
      const text = `The invariant does not hold${whereOf(space)} after the ${this.#way}${result ? `: ${result}` : '.'}`;
      throw new SimulationFailure('Invariant', text);
    }
    return { end: new Map(facts), doubtful: new Set(Array.from(this.#doubtful, ({ user }) => user)), lateRefusals };
  }
}
