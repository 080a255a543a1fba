/**
 * One run of `testApp`: starts the members and devices, plays a story, heals all faults, and checks the laws.
 *
 * story.ts generates the steps of a story, and laws.ts lists the laws by number. Each member and each device has a
 * *line*, which is its connection to the network (network.ts).
 *
 * Tests and users keep a story as its seed and step numbers (test/support/test-app/recorded-stories.ts). A change to
 * the timing or to the random draws can make such a story miss its bug.
 */
import { hasCode } from '../../../crdts/errors/error.ts';
import { keyPrefixOf } from '../../../crdts/encoding/path.ts';
import { Positions } from '../../../crdts/lists/positions.ts';
import type { IssueOptions } from '../../platform/auth/issuer.ts';
import { ClusterKey } from '../../platform/auth/key.ts';
import { unreachable } from '../../core/protocol/unreachable.ts';
import { roleInNodeWith } from '../../core/replica/roles.ts';
import { GRACE_MS } from '../../core/replica/trash/purger.ts';
import { RETENTION_MS } from '../../core/schema/deleting.ts';
import { validatedIn } from '../../app/collections/rules/schema-rules.ts';
import type { Authorize } from '../../runtime/spaces/rights/authorize.ts';
import { type Environment, openIn } from '../../api/store/open-in.ts';
import { replacePositions } from '../../api/writes/positions.ts';
import type { Space } from '../../api/store/space/space-api.ts';
import type { Store } from '../../api/store/store.ts';
import { accessFrom } from '../../runtime/spaces/rights/authorize.ts';
import { SimulationFailure } from '../kit/failure.ts';
import { Random } from '../kit/random.ts';
import type * as Page from './browser/browser.ts';
import { collectionsOf, type Copy } from './copy.ts';
import { Device, thrownBy } from './device.ts';
import { Disk } from './disk.ts';
import { Drive } from './drive.ts';
import { replaceGlobals } from './globals.ts';
import { violation } from './laws.ts';
import { engineOf } from './ledger.ts';
import { checkMarksLeft, watchPurger } from './member-deletes.ts';
import { MemberUser } from './member-user.ts';
import { checkMoves } from './moves.ts';
import { DISTANT, FAST, Line, type Network, SLOW, type Speed } from './network.ts';
import type { App, AppMember, Version } from './options.ts';
import { RelationCheck } from './relations.ts';
import { checkRowsWhole } from './rows.ts';
import { Process, Scheduler } from './scheduler.ts';
import { Scripts } from './scripts.ts';
import { deletionsAt } from './stored-marks.ts';
import { checkStocks } from './stocks.ts';
import type { Step } from './story.ts';
import { type Holding, TestedSpace } from './tested-space.ts';
import { dataOf, printed } from './values.ts';
import { prefixesFrom } from '../../core/cluster/prefixes.ts';

/** How long a step waits for a device to sync. It covers the longest pause between two dials. */
const SYNC_MS = 15_000;
/** How long the end of a run waits for everything to sync, and how long nothing may then change. */
const SETTLE_MS = 120_000;
const QUIET_MS = 1_000;
const DAY_MS = 86_400_000;
/** How long the app's `authorize` takes. */
const AUTHORIZE_MS = 10;
/** The limit for one step, and for each call of `setup`, `start`, `invariant` and the checks of `expectSaved`. */
const STUCK_MS = 300_000;
/** Law 3 is checked after one in this many steps, and at the end. It tries every row, which takes time. */
const SAVING_STEPS = 3;

/** The pause between the actions of a burst. It is longer than the gap between two pushes on a distant line. */
const BURST_GAP_MS = 12;

/** How long a stopping member has for its last commit. */
const STOP_MS = 300;
/** How long devices have to get its last event. */
const AHEAD_MS = 3_000;
/** A member writes and deletes it in one batch, to make an event without data. */
const PASSING_KEY = '~testApp';

/** It is loaded only for the option `tabs`. */
export type PageCode = typeof Page;

interface Member {
  readonly line: Line;
  /** Starts the member again, from its disk. */
  readonly restart: () => Promise<Member>;
  readonly name: string;
  readonly process: Process;
  readonly store: Store;
}

const addressOf = (index: number): string => `http://127.0.0.1:${7001 + index}`;

export class World {
  /** What happened, for the reader of a failure. */
  readonly lines: string[] = [];
  readonly counts = new Map<string, number>();
  readonly #app: App;
  readonly #page: PageCode | undefined;
  readonly #seed: number;
  /** Of the devices' lines, unless a step slows one down. */
  readonly #speed: Speed;
  readonly #scheduler = new Scheduler();
  readonly #process: Process;
  readonly #network: Network = new Map();
  /** The space of the devices' stores, followed by those of the option `spaces`. */
  readonly #spaces: readonly TestedSpace[];
  /** Undefined without the option. */
  readonly #scripts: Scripts | undefined;
  readonly #members: Member[] = [];
  /** The members' stores whose spaces are open. */
  readonly #withSpaces = new Set<Store>();
  /** By the user who had the device first. */
  readonly #devices = new Map<string, Device>();
  /** In the scenario `members`: the user of each member, by the member's copy. */
  readonly #memberUsers = new Map<Store | Space, MemberUser>();
  /** The devices that were lost, or whose user has signed out. */
  readonly #lost: Device[] = [];
  /** What the app's backend grants now. */
  readonly #rights = new Map<string, IssueOptions>();
  /** The number and seed of the current step. Processes take their seeds from it, so that a shorter story keeps them. */
  #step = { label: '', seed: 0 };

  constructor(app: App, seed: number, page?: PageCode) {
    this.#page = page;
    this.#app = app;
    this.#seed = seed;
    this.#speed = app.faults.includes('distance') ? DISTANT : FAST;
    this.#process = new Process(this.#scheduler, Random.of(seed, 1));
    this.#scripts = Object.keys(app.scripts).length === 0 ? undefined : new Scripts(app, this.#note);
    const parts = {
      hasRules: app.rules !== undefined,
      isOneMember: app.members === 1,
      note: this.#note,
      fail: (error: Error) => this.#scheduler.fail(error),
    };
    this.#spaces = [undefined, ...app.spaces.keys()].map((name) => new TestedSpace(name, parts));
  }

  /** Rejects with the first failure. The stores own nothing real, so they are not closed. */
  async run(story: readonly Step[]): Promise<void> {
    const restore = replaceGlobals(this.#page !== undefined);
    try {
      await this.#scheduler.run(this.#process, async () => {
        await this.#limited('The start', () => this.#begin());
        for (const step of story) await this.#limited(`Step ${step.number}`, () => this.#take(step));
        await this.#settle();
        await this.#limited('The final check', () => this.#check());
        await this.#limited('The purge', () => this.#checkPurged());
      });
    } finally {
      restore();
    }
  }

  /**
   * Adds `text` to `lines`, unless it is null. The first line of a step gets its number. `counted` is a key of the
   * public `AppTestReport.counts`, which tests read by name.
   */
  readonly #note = (text: string | null, counted?: string): void => {
    if (counted !== undefined) this.counts.set(counted, (this.counts.get(counted) ?? 0) + 1);
    if (text === null) return;
    const { label } = this.#step;
    this.lines.push(`${label.padStart(5)} ${(this.#scheduler.nowMs / 1_000).toFixed(3).padStart(8)} s  ${text}`);
    this.#step.label = '';
  };

  async #limited(what: string, work: () => Promise<void>): Promise<void> {
    const text = `${what} did not finish in ${STUCK_MS / 1_000} s of simulated time. The app must not await real I/O.`;
    const limit = this.#process.after(STUCK_MS, () => this.#scheduler.fail(new SimulationFailure('Stuck', text)));
    await work();
    limit.cancel();
  }

  /** Returns false after `limitMs`. */
  async #until(isDone: () => boolean, limitMs: number, pollMs = 50): Promise<boolean> {
    for (const endMs = this.#scheduler.nowMs + limitMs; this.#scheduler.nowMs < endMs; ) {
      await this.#process.sleep(pollMs);
      if (isDone()) return true;
    }
    return false;
  }

  #connect(): Line {
    return new Line(this.#network, new Process(this.#scheduler, Random.of(this.#seed, ++this.#step.seed, 2)));
  }

  #newDrive(): Device['drive'] {
    return this.#page === undefined ? new Drive() : new this.#page.Browser();
  }

  get #existing(): readonly TestedSpace[] {
    return this.#spaces.filter(({ isDeleted }) => !isDeleted);
  }

  /** The ledger follows all writes of the members, and not only what the library does there by itself. */
  get #followsMembers(): boolean {
    return this.#scripts !== undefined || this.#app.scenario === 'members';
  }

  /** The name of an action on a member that has not finished. */
  get #memberAction(): string | undefined {
    return [...this.#memberUsers.values()].flatMap(({ pending }) => pending)[0];
  }

  get #first(): Member {
    return this.#members[0] as Member;
  }

  /** The spaces that the app works in. */
  get #used(): readonly TestedSpace[] {
    return this.#existing.slice(this.#app.spaces.size === 0 ? 0 : 1);
  }

  /** `name` is what members call it. */
  #spaceNamed(name: string | undefined): TestedSpace | undefined {
    return this.#spaces.find((each) => (each.name ?? this.#app.space) === name);
  }

  // ---------------------------------------------------------------- the start

  async #begin(): Promise<void> {
    const { members, space, spaces, users, versions } = this.#app;
    const { random } = this.#process;
    const key = new ClusterKey(random.bytes(32));
    for (let i = 0; i < members; i++) this.#members.push(await this.#startMember(i, key));
    const isJoined = ({ store }: Member): boolean =>
      store.status().links.length === members - 1 && store.status().members.length === members && store.isReady;
    await this.#until(() => this.#members.every(isJoined), STUCK_MS);
    if (space !== undefined || spaces.size > 0) {
      await this.#first.process.run(() => this.#first.store.spaces.enable());
      await this.#until(() => this.#members.every(({ store }) => store.spaces.copies !== null), STUCK_MS);
    }
    await this.#startMembers();
    if (this.#scripts !== undefined) await this.#scripts.pushSchema();
    for (const { name, rights } of this.#spaces)
      for (const [user, [right]] of spaces.get(name ?? '') ?? []) rights.set(user, right);
    for (const tested of this.#used) await this.#setUp(tested);
    if (this.#app.scenario === 'members') return this.#addMemberUsers();
    for (const [user, [rights]] of users) {
      this.#rights.set(user, rights as IssueOptions);
      await this.#addDevice(user, user, this.#newDrive(), random.int(versions.length));
    }
    await this.#until(() => [...this.#devices.values()].every(({ isSynced }) => isSynced), SYNC_MS);
  }

  async #addMemberUsers(): Promise<void> {
    const [space] = this.#spaces as [TestedSpace];
    await this.#until(() => this.#divergence() === undefined, SYNC_MS);
    for (const [index, user] of [...this.#app.users.keys()].entries()) {
      const [{ line, store }, data] = [this.#members[index] as Member, space.members[index] as Store | Space];
      const each = new MemberUser({ app: this.#app, user, space, line, store, data, note: this.#note });
      this.#memberUsers.set(data, each);
      await line.process.run(() => each.start());
    }
  }

  async #setUp(space: TestedSpace): Promise<void> {
    const stop = this.#followsMembers
      ? undefined
      : space.ledger.follow(space.data, `setup${space.where}`, (batch) => space.results.writtenOnMember(batch));
    await this.#onMember('`setup`', space, (member) => this.#app.setup?.(member));
    stop?.();
  }

  async #startMember(index: number, key: ClusterKey, disk = new Disk()): Promise<Member> {
    const { rules, spaces } = this.#app;
    const name = `member ${index + 1}`;
    const line = this.#connect();
    const { process } = line;
    const roleWith: Environment['roleWith'] = (given) => (parts) => {
      const role = roleInNodeWith(given)(parts);
      const space = this.#spaceNamed(parts.core.space?.name);
      if (space === undefined || role.rules === undefined || role.purger === undefined) return role;
      space.results.watch(name, role.rules, parts.core.engine);
      const fail = (error: unknown): void => this.#scheduler.fail(error);
      watchPurger(role.purger, parts, { member: name, space, version: this.#app.versions[0], fail });
      return role;
    };
    const authorize: Authorize = ({ user, space }) => {
      const answer = this.#spaceNamed(space)?.rights.get(user);
      return process.sleep(AUTHORIZE_MS).then(() => answer);
    };
    const options = {
      name,
      key,
      storage: disk.open(process),
      listen: { port: Number(new URL(addressOf(index)).port) },
      addresses: [addressOf(index)],
      join: index === 0 ? [] : [addressOf(0)],
      validate: rules && [this.#spaces.map(({ results }) => results.rule), rules].flat(),
      authorize: spaces.size === 0 ? undefined : authorize,
    };
    replacePositions(new Positions(process.random.bytes(8)));
    const store = await process.run(() => openIn({ ...line.environment, roleWith }, options));
    store.on('error', (error) => this.#scheduler.fail(thrownBy(`The store of ${name}`, error)));
    process.run(() => this.#scripts?.serve(addressOf(index), line));
    return { name, line, process, store, restart: () => this.#startMember(index, key, disk) };
  }

  async #addDevice(owner: string, user: string, drive: Device['drive'], version: number): Promise<void> {
    const { process, store } = this.#first;
    const device = new Device({
      app: this.#app,
      spaces: this.#spaces,
      user,
      who: user === owner ? user : `${user} (at ${owner}'s)`,
      drive,
      options: { join: [addressOf(this.#step.seed % this.#app.members)], space: this.#app.space },
      issueToken: () => process.run(() => store.issueToken(this.#rights.get(user) as IssueOptions)),
      connect: () => Object.assign(this.#connect(), { speed: this.#speed }),
      note: this.#note,
    });
    if (version > 0) this.#note(`${user} has the previous version`, 'starts of the previous version');
    await device.start(this.#app.versions[version] as Version);
    this.#devices.set(owner, device);
  }

  async #onMember<Result>(
    who: string,
    { data: store }: TestedSpace,
    work: (member: AppMember) => Result,
    tab?: Process,
  ): Promise<Awaited<Result>> {
    // A page's store needs the globals of its tab.
    const process = tab?.isDead === false ? tab : this.#first.process;
    try {
      return await process.run(() => work({ store, collections: collectionsOf(store, this.#app.versions[0]) }));
    } catch (error) {
      throw thrownBy(who, error);
    }
  }

  // ---------------------------------------------------------------- the story

  async #take(step: Step): Promise<void> {
    this.#step = { label: `${step.number}.`, seed: step.seed };
    if (this.#app.scenario === 'members') return this.#takeOnMember(step);
    this.#devices.get(step.user)?.focus(step.tab);
    await this.#carryOut(step, this.#devices.get(step.user) as Device);
    if (step.seed % SAVING_STEPS === 1 && this.#app.space === undefined) this.#devices.get(step.user)?.awaitSaved();
    await this.#process.sleep(step.pauseMs);
    if (step.seed % SAVING_STEPS === 0) this.#devices.get(step.user)?.checkSaving();
    for (const device of this.#devices.values()) device.checkSaved();
    this.#devices.get(step.user)?.checkSeparate();
    if (this.#app.spaces.size > 0) await this.#devices.get(step.user)?.checkListed();
  }

  async #takeOnMember(step: Step): Promise<void> {
    [...this.#memberUsers.values()][[...this.#app.users.keys()].indexOf(step.user)]?.take(step);
    const isSynced = (): boolean => this.#members.some(({ line }) => !line.isUp) || this.#divergence() === undefined;
    if (step.type === 'sync') await this.#until(isSynced, SYNC_MS, 500);
    await this.#process.sleep(step.pauseMs);
  }

  async #carryOut(step: Step, device: Device): Promise<unknown> {
    const { who: user, line } = device;
    const copy = device.spaceFor(step.seed);
    if (copy.opened === undefined && ['act', 'undo', 'redo'].includes(step.type)) await device.openSpace(copy);
    switch (step.type) {
      case 'act':
        for (let i = 0; i < step.count; i++) {
          if (i > 0) await this.#process.sleep(line.isUp && line.speed === DISTANT ? BURST_GAP_MS : 1);
          device.act(copy, step.seed + i);
        }
        return;
      case 'script':
        return copy.space.isDeleted || this.#scripts?.start(copy.space, this.#connect().process, step.seed);
      case 'undo':
      case 'redo':
        return device.revert(copy, step.type);
      case 'tabs':
        return device.actInTabs(copy, step.seed, step.messageCount);
      case 'storage':
        return device.failStorage(step.fault, step.forMs, this.#process);
      case 'stopMember':
        return this.#stopMember(step.index, step.isAhead, copy.space);
      case 'startMembers':
        await this.#process.sleep(step.afterMs);
        return this.#startMembers();
      case 'deleteSpace':
        return this.#deleteSpace(copy.space);
      case 'offline':
        this.#note(`${user} goes offline`, 'times offline');
        return line.cut(step.isSilent);
      case 'online':
        this.#note(`${user} is online${step.isSlow ? ', on a slow line' : ''}`);
        return Object.assign(line, { isUp: true, speed: step.isSlow ? SLOW : this.#speed });
      case 'sync':
        this.#note(`${user} is online, and waits for the sync`);
        line.isUp = true;
        return this.#until(() => device.isSynced, SYNC_MS);
      case 'restart':
        return this.#restart(device, step.isCrash, step.version);
      case 'interrupt':
        return this.#interrupt(step.user, device, step.messageCount, step.isLost);
      case 'rights':
        return this.#changeRights(step.user, step.index, step.isRevoked);
      case 'closeSpace':
        return step.isDropped ? device.dropSpace(copy) : device.closeSpace(copy);
      case 'spaceRight':
        for (const each of step.isClosedFirst ? device.named : [])
          if (each.space.name === step.space) await device.closeSpace(each);
        return this.#changeSpaceRight(step.user, step.space, step.index);
      case 'signOut':
        return this.#signOut(step.user, device, step.isForced, step.next);
      default:
        return unreachable(step);
    }
  }

  /** The first member is also the app's backend, which issues tokens. So it only loses its network. */
  async #stopMember(index: number, isAhead: boolean, space: TestedSpace): Promise<void> {
    const { name, line, process } = this.#members[index] as Member;
    if (!line.isUp) return;
    this.#note(`${name} stops${isAhead ? ', with an event that only devices have' : ''}`, 'members stopped');
    if (isAhead && !space.isDeleted) {
      const data = space.members[index] as Store;
      line.separate();
      process.run(() =>
        data.batch(() => {
          data.register(PASSING_KEY).set(true);
          data.delete(PASSING_KEY);
        }),
      );
      await this.#process.sleep(AHEAD_MS);
    }
    line.cut(false);
    await this.#process.sleep(STOP_MS);
    process.isDead = index > 0;
  }

  async #startMembers(): Promise<void> {
    for (const [index, stopped] of this.#members.entries()) {
      if (stopped.line.isUp) continue;
      this.#note(`${stopped.name} returns`);
      if (!stopped.process.isDead) Object.assign(stopped.line, { isUp: true, isApart: false });
      else this.#members[index] = await stopped.restart();
    }
    for (const [index, member] of this.#members.entries()) {
      const { process, store } = member;
      if (this.#withSpaces.has(store)) continue;
      this.#withSpaces.add(store);
      for (const space of this.#existing) {
        const { name = this.#app.space, members } = space;
        const data = (members[index] = name === undefined ? store : await process.run(() => store.space(name)));
        if (this.#followsMembers) process.run(() => this.#followWrites(member, space, data));
        process.run(() => this.#followRelations(member, space, data));
      }
    }
  }

  #followWrites({ name }: Member, space: TestedSpace, data: Store | Space): void {
    space.ledger.follow(data, name + space.where, (batch) => {
      space.results.writtenOnMember(batch);
      this.#scripts?.written(space, data, batch);
      this.#memberUsers.get(data)?.written(batch);
    });
  }

  /** Laws 11 and 12. Only the rules of a single member see every value that is taken. */
  #followRelations({ name }: Member, space: TestedSpace, data: Store | Space): void {
    const { rules = [], members, versions } = this.#app;
    const validated = members > 1 ? [] : validatedIn([rules].flat(), space.name ?? this.#app.space);
    const relations = new RelationCheck(`The store of ${name}${space.where}`, data, versions[0]);
    // A member that reads a collection also removes its leftovers.
    if (!this.#followsMembers)
      space.ledger.follow(data, name + space.where, (batch) => space.results.writtenOnMember(batch), true);
    relations.follow(
      () => !space.isDeleted,
      () => relations.checkNoDuplicates(validated),
    );
  }

  async #deleteSpace(space: TestedSpace): Promise<void> {
    if (space.isDeleted) return;
    await this.#startMembers();
    this.#note(`${space.name} is deleted`, 'spaces deleted');
    space.isDeleted = true;
    await this.#administer((store) => store.spaces.delete(space.name as string));
  }

  /** During an outage, the change is made although too few members confirm it. */
  async #administer(change: (store: Store) => PromiseLike<unknown>): Promise<void> {
    try {
      await this.#first.process.run(() => change(this.#first.store));
    } catch (error) {
      if (!this.#app.faults.includes('outage') || !hasCode(error, ['QuorumNotReached'])) throw error;
    }
  }

  async #restart(device: Device, isCrash: boolean, version: number): Promise<void> {
    const { versions } = this.#app;
    const which = versions.length === 1 ? '' : ` in the ${version === 0 ? 'current' : 'previous'} version`;
    const how = isCrash ? 'crashes' : 'closes';
    this.#note(`the app of ${device.who} ${how}, and starts again${which}`, how);
    if (isCrash) device.crash();
    else await device.close();
    await device.start(versions[version] as Version);
  }

  async #interrupt(owner: string, device: Device, messageCount: number, isLost: boolean): Promise<void> {
    const { who: user, line } = device;
    const waitingCount = (): number => device.batches.filter(({ resultNumber }) => resultNumber === undefined).length;
    const before = waitingCount();
    let left = messageCount;
    this.#note(`${user} is online, on a slow line`);
    Object.assign(line, { isUp: true, speed: SLOW });
    line.onDelivered = () => {
      if (waitingCount() < before && left-- === 0) line.cut(true);
    };
    await this.#until(() => !line.isUp || device.isSynced, SYNC_MS);
    line.onDelivered = undefined;
    line.cut(true);
    if (waitingCount() > 0 && waitingCount() < before) this.#note(null, 'uploads cut in the middle');
    if (!isLost) return this.#note(`${user} goes offline`, 'times offline');
    device.checkSaved();
    this.#note(`the device is lost for good, and ${user} gets a new one`, 'devices lost');
    device.crash();
    this.#lost.push(device);
    await this.#addDevice(owner, device.user, this.#newDrive(), 0);
  }

  /** The next user is online, because they need a token. */
  async #signOut(owner: string, device: Device, isForced: boolean, next: string): Promise<void> {
    this.#note(`${device.who} signs out${isForced ? ', and discards unsent work' : ''}`);
    if (!(await device.signOut(isForced))) return;
    this.#lost.push(device);
    this.#note(`${next} signs in on that device`, 'sign-outs');
    await this.#addDevice(owner, next, device.drive, 0);
  }

  #devicesOf(user: string): Device[] {
    return [...this.#devices.values()].filter((device) => device.user === user);
  }

  async #changeSpaceRight(user: string, name: string, index: number): Promise<void> {
    const space = this.#spaceNamed(name) as TestedSpace;
    if (space.isDeleted) return;
    const right = this.#app.spaces.get(name)?.get(user)?.[index];
    const couldRead = space.readableBy(user).length > 0;
    space.rights.set(user, right);
    space.results.newRights.push({
      user,
      write: prefixesFrom(accessFrom(right).write, user),
      read: space.readableBy(user),
    });
    const isLost = space.readableBy(user).length === 0;
    this.#note(`${user} gets ${isLost ? 'no right' : `the right ${printed(right)}`} in ${name}`, 'changes of rights');
    for (const device of couldRead && isLost ? this.#devicesOf(user) : []) {
      const isOpen = device.named.some((copy) => copy.space === space && copy.opened !== undefined);
      if (device.has(space)) this.#note(null, `spaces lost while ${isOpen ? 'open' : 'closed'}`);
    }
    await this.#administer((store) => store.spaces.reauthorize({ user, space: name }));
  }

  /** Without a revocation, the device's old token works until it has fetched the new one. */
  async #changeRights(user: string, index: number, isRevoked: boolean): Promise<void> {
    const rights = this.#app.users.get(user)?.[index] as IssueOptions;
    const { user: _, ...listed } = rights;
    this.#note(
      `${user} gets the rights ${printed(listed)}${isRevoked ? ', and old tokens are revoked' : ''}`,
      'changes of rights',
    );
    this.#rights.set(user, rights);
    const write = this.#app.space === undefined ? (rights.write ?? []) : [];
    const read = this.#app.space === undefined ? [...(rights.read ?? []), ...write] : [];
    this.#spaces[0]?.results.newRights.push({ user, write: prefixesFrom(write, user), read: prefixesFrom(read, user) });
    if (isRevoked) await this.#administer((store) => store.revokeUser(user));
    for (const { process, store } of this.#devicesOf(user)) await process.run(() => store.renewToken());
  }

  // ---------------------------------------------------------------- the end

  async #settle(): Promise<void> {
    this.#step.label = 'end';
    await this.#limited('The return of the members', () => this.#startMembers());
    this.#note('all devices are online, and sync');
    const devices = [...this.#devices.values()];
    for (const device of devices) {
      const { line, process, store } = device;
      if (!line.isUp || device.status().signIn?.reason === 'RenewalFailed') {
        line.isUp = true;
        await process.run(() => store.renewToken());
      }
      line.speed = FAST;
    }
    if (this.#app.spaces.size > 0) await this.#settleClosed(devices);
    let countBefore = -1;
    const isQuiet = (): boolean => {
      const isIdle =
        this.#memberAction === undefined &&
        devices.every((device) => device.pendingAction === undefined && device.isSynced && !device.hasUnsentFiles);
      const batchCount = this.#spaces.reduce((sum, { ledger }) => sum + ledger.batches.length, 0);
      const count =
        isIdle && this.#scripts?.pending === undefined && this.#divergence() === undefined ? batchCount : -1;
      const isSame = count >= 0 && count === countBefore;
      countBefore = count;
      return isSame;
    };
    await this.#until(isQuiet, SETTLE_MS, QUIET_MS);
  }

  /** Closed spaces must upload and be erased by themselves. Only then are all spaces opened, to compare them. */
  async #settleClosed(devices: readonly Device[]): Promise<void> {
    const after = `${SETTLE_MS / 1_000} s after the last fault`;
    const check = (device: Device): Error | undefined => {
      if (!device.isSent) return violation(5, `The device of ${device.who} still has unsent writes ${after}.`);
      const { forbidden } = device;
      return forbidden === undefined
        ? undefined
        : violation(6, `The device of ${device.who} has ${forbidden} ${after}.`);
    };
    await this.#until(() => devices.every(({ isSent }) => isSent), SETTLE_MS, QUIET_MS);
    // A device asks which closed spaces it has lost when it connects. Its next regular question is minutes away.
    for (const { who, line, forbidden } of devices) {
      if (forbidden === undefined) continue;
      this.#note(`${who} reconnects`);
      line.cut(false);
      line.isUp = true;
    }
    await this.#until(() => !devices.some(check), SETTLE_MS, QUIET_MS);
    for (const device of devices) {
      const failure = check(device);
      if (failure !== undefined) throw failure;
      device.checkSaved();
    }
    await this.#limited('Opening all spaces', async () => {
      for (const device of devices) {
        await device.checkListed();
        for (const copy of device.named) await device.openSpace(copy);
      }
    });
  }

  /** Describes a record in which a member or a device differs from the first member. All spaces must be open. */
  #divergence(): string | undefined {
    const holdingOf = (device: Device, space: TestedSpace): Holding[] => {
      const { who, copies } = device;
      const prefixes = device.readableIn(space);
      const { tabs } = copies[this.#spaces.indexOf(space)] as Copy;
      return Array.from(tabs.values(), ({ data }) => ({ name: `the device of ${who}`, data, prefixes }));
    };
    const devices = [...this.#devices.values()];
    return this.#existing
      .map((space) => space.divergence(devices.flatMap((each) => holdingOf(each, space))))
      .find(Boolean);
  }

  async #check(): Promise<void> {
    const { versions, invariant } = this.#app;
    const { name, process } = this.#first;
    const devices = [...this.#devices.values()];
    const copies = [...this.#lost, ...devices].flatMap((device) => device.copies);
    const script = this.#scripts?.pending;
    if (script !== undefined)
      throw new SimulationFailure('Stuck', `The script \`${script}\` has not finished. It must not await real I/O.`);
    if (this.#memberAction !== undefined)
      throw new SimulationFailure(
        'Stuck',
        `The action \`${this.#memberAction}\` has not finished. It must not await real I/O.`,
      );
    for (const space of this.#existing) space.checkSeparate(name, space.data, this.#spaces);
    for (const device of devices) device.checkSeparate();
    for (const { results } of this.#spaces) results.checkWhole();
    for (const device of devices) this.#checkFinished(device);
    for (const { space, batches, work } of copies)
      space.results.checkOrder(batches.filter((batch) => !work.isWithheld(batch)));
    for (const { results, where, data } of this.#existing) results.checkData(name + where, dataOf(data));
    const divergence = this.#divergence();
    if (divergence !== undefined) throw violation(1, `In the end, ${divergence}.`);
    for (const { members, where } of this.#existing)
      for (const [i, data] of members.entries()) checkStocks(`member ${i + 1}${where}`, data);
    this.#markedKeys();
    for (const device of devices) device.checkSaving();
    for (const { space, work, opened } of devices.flatMap((device) => device.copies))
      if (opened !== undefined && !space.isDeleted) work.checkDeletedRows(space.ledger);
    for (const device of devices) device.checkOrphans();
    for (const user of this.#memberUsers.values()) await user.check();
    for (const { work, batches } of copies) work.checkRemoved(batches);
    for (const { batches } of copies) checkMoves(batches);
    for (const check of copies.flatMap(({ undoChecks }) => undoChecks)) check.checkRefused();
    for (const { data, ledger } of this.#existing) process.run(() => checkRowsWhole(data, versions, ledger));
    for (const { space, work, opened, tab } of copies.filter((copy) => !copy.space.isDeleted))
      await this.#onMember(
        'A check of `expectSaved`',
        space,
        () => work.checkExpected(space.data, tab.isDead && tab.globals ? undefined : opened?.data),
        tab,
      );
    for (const space of this.#used) {
      const result = await this.#onMember('`invariant`', space, (member) => invariant?.(member));
      if (result !== false && typeof result !== 'string') continue;
      const text = `The invariant does not hold${space.where}${result ? `: ${result}` : '.'}`;
      throw new SimulationFailure('Invariant', text);
    }
  }

  #markedKeys(): string[] {
    return this.#existing.flatMap((space) =>
      checkMarksLeft(this.#first.name + space.where, engineOf(space.data), space),
    );
  }

  /** Lets the retention pass, and then the grace period. The members must then have erased all deleted rows, and nothing else. */
  async #checkPurged(): Promise<void> {
    if (this.#markedKeys().length === 0) return;
    // A check in a device's process may have started work on a member, which would stop with that process.
    await this.#process.sleep(QUIET_MS);
    for (const device of this.#devices.values()) device.crash();
    const retentions = this.#existing.flatMap(({ ledger }) => ledger.markings.map(({ retentionMs }) => retentionMs));
    const own = Object.values(this.#app.versions[0].collections).map(({ trash }) => trash?.retentionMs ?? RETENTION_MS);
    const isClosed = ({ data, ledger }: TestedSpace): boolean =>
      ledger.markings.every(({ write }) =>
        deletionsAt((path) => engineOf(data).read(path).entries, keyPrefixOf(write.path)).every(
          (parts) => parts[0].parent !== undefined || parts.some(({ kind }) => kind !== 'open' && kind !== 'addition'),
        ),
      );
    this.#note('the devices stop, and the retention passes');
    await this.#skip(Math.max(...retentions, ...own));
    await this.#until(() => this.#existing.every(isClosed), SETTLE_MS, QUIET_MS);
    // A member counts the grace period from when it gets the closure. Until then, it must erase nothing.
    await this.#process.sleep(3 * QUIET_MS);
    this.#note('the grace period passes');
    await this.#skip(GRACE_MS);
    const hasMarks = (): boolean => this.#existing.some(({ data }) => !engineOf(data).marks.keysUnder('').next().done);
    await this.#until(() => !hasMarks(), SETTLE_MS, QUIET_MS);
    const [key] = this.#markedKeys();
    if (key !== undefined) throw violation(5, `${key} is still stored after its retention and the grace period.`);
    for (const { results, where, data } of this.#existing) results.checkData(this.#first.name + where, dataOf(data));
  }

  /** Sets the wall clock ahead by a day more than this. An idle named space notices that only at its next event. */
  async #skip(ms: number): Promise<void> {
    this.#scheduler.skippedMs += ms + DAY_MS;
    for (const { members } of this.#existing)
      for (const [index, data] of members.entries())
        await this.#members[index]?.process.run(() => data.refresh(PASSING_KEY, { r: 1 }));
  }

  #checkFinished(device: Device): void {
    const { who: user, pendingAction, isSent, isLockedOut } = device;
    const after = `${SETTLE_MS / 1_000} s after the last fault`;
    if (pendingAction !== undefined) {
      const text = `The action \`${pendingAction}\` of ${user} has not finished ${after}. It must not await real I/O.`;
      throw new SimulationFailure('Stuck', text);
    }
    if (!isSent && !isLockedOut) throw violation(5, `The device of ${user} still has unsent writes ${after}.`);
    if (device.hasUnsentFiles) throw violation(5, `The device of ${user} still has unsent files ${after}.`);
    device.checkSaved(true);
  }
}
