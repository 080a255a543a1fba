/** One run of `testApp`: starts the members and devices, plays a story, heals all faults, and checks the laws. */
import { parsePath } from '../../../crdts/path.ts';
import { Positions } from '../../../crdts/positions.ts';
import type { IssueOptions } from '../../platform/auth/issuer.ts';
import { ClusterKey } from '../../platform/auth/key.ts';
import { unreachable } from '../../core/protocol/unreachable.ts';
import { roleInNodeWith } from '../../core/replica/roles.ts';
import { type Environment, openIn } from '../../api/store/open-in.ts';
import { replacePositions } from '../../api/store/space/positions.ts';
import type { Space } from '../../api/store/space/space-api.ts';
import type { Store } from '../../api/store/store.ts';
import { SimulationFailure } from '../kit/failure.ts';
import { Random } from '../kit/random.ts';
import { collectionsOf, Device, thrownBy } from './device.ts';
import { Disk } from './disk.ts';
import { replaceGlobals } from './globals.ts';
import { violation } from './laws.ts';
import { describe, engineOf, Ledger } from './ledger.ts';
import { FAST, Line, type Network, SLOW } from './network.ts';
import type { App, AppMember, AppVersion } from './options.ts';
import { checkRowsWhole } from './rows.ts';
import { Process, Scheduler } from './scheduler.ts';
import type { Step } from './story.ts';
import { dataOf, nameOf, NOTHING, printed } from './values.ts';
import { Verdicts } from './verdicts.ts';

/** How long a step waits for a device to sync. It covers the longest pause between two dials. */
const SYNC_MS = 15_000;
/** How long the end of a run waits for everything to sync, and how long nothing may then change. */
const SETTLE_MS = 120_000;
const QUIET_MS = 1_000;
/** The limit for one step, and for each call of `setup`, `start`, `invariant` and the checks of `expectSaved`. */
const STUCK_MS = 300_000;
/** Law 3 is checked after one in this many steps, and at the end. It tries every row, which takes time. */
const SAVING_STEPS = 3;

interface Member {
  readonly name: string;
  readonly process: Process;
  readonly store: Store;
  /** The tested space. */
  data: Store | Space;
}

const addressOf = (index: number): string => `http://127.0.0.1:${7001 + index}`;

export class World {
  /** What happened, for the reader of a failure. */
  readonly lines: string[] = [];
  readonly counts = new Map<string, number>();
  readonly #app: App;
  readonly #seed: number;
  readonly #scheduler = new Scheduler();
  readonly #process: Process;
  readonly #network: Network = new Map();
  readonly #ledger = new Ledger();
  readonly #verdicts: Verdicts;
  readonly #members: Member[] = [];
  readonly #devices = new Map<string, Device>();
  readonly #lost: Device[] = [];
  /** What the app's backend grants now. */
  readonly #rights = new Map<string, IssueOptions>();
  /** The number and seed of the current step. Processes take their seeds from it, so that a shorter story keeps them. */
  #step = { label: '', seed: 0 };

  constructor(app: App, seed: number) {
    this.#app = app;
    this.#seed = seed;
    this.#process = new Process(this.#scheduler, Random.of(seed, 1));
    this.#verdicts = new Verdicts({
      ledger: this.#ledger,
      hasRules: app.rules !== undefined,
      isOneMember: app.members === 1,
      note: this.#note,
      fail: (error) => this.#scheduler.fail(error),
    });
  }

  /** Rejects with the first failure. The stores own nothing real, so they are not closed. */
  async run(story: readonly Step[]): Promise<void> {
    const restore = replaceGlobals();
    try {
      await this.#scheduler.run(this.#process, async () => {
        await this.#limited('The start', () => this.#begin());
        for (const step of story) await this.#limited(`Step ${step.number}`, () => this.#take(step));
        await this.#settle();
        await this.#limited('The final check', () => this.#check());
      });
    } finally {
      restore();
    }
  }

  /** The first line of a step gets its number. */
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

  get #first(): Member {
    return this.#members[0] as Member;
  }

  // ---------------------------------------------------------------- the start

  async #begin(): Promise<void> {
    const { members, space, users, versions, setup } = this.#app;
    const { random } = this.#process;
    const key = new ClusterKey(random.bytes(32));
    for (let i = 0; i < members; i++) this.#members.push(await this.#startMember(i, key));
    const isJoined = ({ store }: Member): boolean =>
      store.status().links.length === members - 1 && store.status().members.length === members && store.isReady;
    await this.#until(() => this.#members.every(isJoined), STUCK_MS);
    if (space !== undefined) {
      await this.#first.process.run(() => this.#first.store.spaces.enable());
      await this.#until(() => this.#members.every(({ store }) => store.spaces.copies !== null), STUCK_MS);
      for (const member of this.#members) member.data = await member.process.run(() => member.store.space(space));
    }
    const stop = this.#ledger.follow(this.#first.data, 'setup', (batch) => {
      this.#note(`${batch.name}: ${describe(batch)}`);
      for (const write of batch.writes) write.isStored = true;
    });
    await this.#onMember('`setup`', (member) => setup?.(member));
    stop();
    for (const [user, [rights]] of users) {
      this.#rights.set(user, rights as IssueOptions);
      await this.#addDevice(user, random.int(versions.length));
    }
    await this.#until(() => [...this.#devices.values()].every((device) => this.#isSynced(device)), SYNC_MS);
  }

  async #startMember(index: number, key: ClusterKey): Promise<Member> {
    const { rules, space } = this.#app;
    const name = `member ${index + 1}`;
    const line = this.#connect();
    const { process } = line;
    const roleWith: Environment['roleWith'] = (given) => (parts) => {
      const role = roleInNodeWith(given)(parts);
      if (role.rules !== undefined && parts.core.space?.name === space)
        this.#verdicts.watch(name, role.rules, parts.core.engine);
      return role;
    };
    const options = {
      name,
      key,
      storage: new Disk().open(process),
      listen: { port: Number(new URL(addressOf(index)).port) },
      addresses: [addressOf(index)],
      join: index === 0 ? [] : [addressOf(0)],
      validate: rules && [this.#verdicts.rule, rules].flat(),
    };
    replacePositions(new Positions(process.random.bytes(8)));
    const store = await process.run(() => openIn({ ...line.environment, roleWith }, options));
    store.on('error', (error) => this.#scheduler.fail(thrownBy(`The store of ${name}`, error)));
    return { name, process, store, data: store };
  }

  async #addDevice(user: string, version: number): Promise<void> {
    const { process, store } = this.#first;
    const device = new Device({
      app: this.#app,
      ledger: this.#ledger,
      verdicts: this.#verdicts,
      user,
      options: { join: [addressOf(this.#step.seed % this.#app.members)], space: this.#app.space },
      issueToken: () => process.run(() => store.issueToken(this.#rights.get(user) as IssueOptions)),
      connect: () => this.#connect(),
      note: this.#note,
    });
    if (version > 0) this.#note(`${user} has the previous version`, 'starts of the previous version');
    await device.start(this.#app.versions[version] as AppVersion);
    this.#devices.set(user, device);
  }

  async #onMember<Result>(who: string, work: (member: AppMember) => Result): Promise<Awaited<Result>> {
    const { process, data: store } = this.#first;
    try {
      return await process.run(() => work({ store, collections: collectionsOf(store, this.#app.versions[0]) }));
    } catch (error) {
      throw thrownBy(who, error);
    }
  }

  // ---------------------------------------------------------------- the story

  async #take(step: Step): Promise<void> {
    this.#step = { label: `${step.number}.`, seed: step.seed };
    await this.#carryOut(step, this.#devices.get(step.user) as Device);
    await this.#process.sleep(step.pauseMs);
    if (step.seed % SAVING_STEPS === 0) this.#devices.get(step.user)?.checkSaving();
    for (const device of this.#devices.values()) device.checkSaved();
  }

  async #carryOut(step: Step, device: Device): Promise<unknown> {
    const { user, line } = device;
    switch (step.type) {
      case 'act':
        for (let i = 0; i < step.count; i++) {
          if (i > 0) await this.#process.sleep(1);
          device.act(step.seed + i);
        }
        return;
      case 'undo':
        this.#note(`${user}: undo`);
        return device.undo();
      case 'offline':
        this.#note(`${user} goes offline`, 'times offline');
        return line.cut(step.isSilent);
      case 'online':
        this.#note(`${user} is online${step.isSlow ? ', on a slow line' : ''}`);
        return Object.assign(line, { isUp: true, speed: step.isSlow ? SLOW : FAST });
      case 'sync':
        this.#note(`${user} is online, and waits for the sync`);
        line.isUp = true;
        return this.#until(() => this.#isSynced(device), SYNC_MS);
      case 'restart':
        return this.#restart(device, step.isCrash, step.version);
      case 'interrupt':
        return this.#interrupt(device, step.messageCount, step.isLost);
      case 'rights':
        return this.#changeRights(device, step.index, step.isRevoked);
      default:
        return unreachable(step);
    }
  }

  async #restart(device: Device, isCrash: boolean, version: number): Promise<void> {
    const { versions } = this.#app;
    const which = versions.length === 1 ? '' : ` in the ${version === 0 ? 'current' : 'previous'} version`;
    const how = isCrash ? 'crashes' : 'closes';
    this.#note(`the app of ${device.user} ${how}, and starts again${which}`, how);
    if (isCrash) device.crash();
    else await device.close();
    await device.start(versions[version] as AppVersion);
  }

  async #interrupt(device: Device, messageCount: number, isLost: boolean): Promise<void> {
    const { user, line } = device;
    const waitingCount = (): number => device.batches.filter(({ verdictNumber }) => verdictNumber === undefined).length;
    const before = waitingCount();
    let left = messageCount;
    this.#note(`${user} is online, on a slow line`);
    Object.assign(line, { isUp: true, speed: SLOW });
    line.onDelivered = () => {
      if (waitingCount() < before && left-- === 0) line.cut(true);
    };
    await this.#until(() => !line.isUp || this.#isSynced(device), SYNC_MS);
    line.onDelivered = undefined;
    line.cut(true);
    if (waitingCount() > 0 && waitingCount() < before) this.#note(null, 'uploads cut in the middle');
    if (!isLost) return this.#note(`${user} goes offline`, 'times offline');
    device.checkSaved();
    this.#note(`the device is lost for good, and ${user} gets a new one`, 'devices lost');
    device.crash();
    this.#lost.push(device);
    await this.#addDevice(user, 0);
  }

  /** Without a revocation, the device's old token works until it has fetched the new one. */
  async #changeRights(device: Device, index: number, isRevoked: boolean): Promise<void> {
    const { user, line, store } = device;
    const rights = this.#app.users.get(user)?.[index] as IssueOptions;
    const { user: _, ...listed } = rights;
    this.#note(
      `${user} gets the rights ${printed(listed)}${isRevoked ? ', and old tokens are revoked' : ''}`,
      'changes of rights',
    );
    this.#rights.set(user, rights);
    if (isRevoked) await this.#first.process.run(() => this.#first.store.revokeUser(user));
    await line.process.run(() => store.renewToken());
  }

  #isSynced({ store, isSaved, isLockedOut }: Device): boolean {
    if (isLockedOut) return true;
    const { links } = store.status();
    const { clock } = engineOf(store);
    return isSaved && links.length > 0 && this.#members.every(({ data }) => clock.contains(engineOf(data).clock));
  }

  // ---------------------------------------------------------------- the end

  async #settle(): Promise<void> {
    this.#step.label = 'end';
    this.#note('all devices are online, and sync');
    const devices = [...this.#devices.values()];
    for (const { line, store } of devices) {
      if (!line.isUp || store.status().signIn?.reason === 'RenewalFailed') {
        line.isUp = true;
        await line.process.run(() => store.renewToken());
      }
      line.speed = FAST;
    }
    let countBefore = -1;
    const isQuiet = (): boolean => {
      const isIdle = devices.every((device) => device.pendingAction === undefined && this.#isSynced(device));
      const count = isIdle && this.#divergence() === undefined ? this.#ledger.batches.length : -1;
      const isSame = count >= 0 && count === countBefore;
      countBefore = count;
      return isSame;
    };
    await this.#until(isQuiet, SETTLE_MS, QUIET_MS);
  }

  /** Describes a record in which a member or a device differs from the first member. */
  #divergence(): string | undefined {
    const expected = dataOf(this.#first.data);
    const replicas = [
      ...this.#members.slice(1).map(({ name, data }) => ({ name, store: data, prefixes: [''] })),
      ...Array.from(this.#devices.values(), ({ user, store }) => {
        const { read = [], write = [] } = store.status().signIn ?? {};
        return { name: `the device of ${user}`, store, prefixes: [...read, ...write] };
      }),
    ];
    for (const { name, store, prefixes } of replicas) {
      const data = dataOf(store);
      for (const path of new Set([...expected.keys(), ...data.keys()])) {
        const isHeld = prefixes.some((prefix) => parsePath(path).key.startsWith(prefix));
        const [actual, wanted] = [data.get(path) ?? NOTHING, (isHeld ? expected.get(path) : undefined) ?? NOTHING];
        if (actual !== wanted) return `${nameOf(path)} is ${actual} on ${name}, but should be ${wanted} as on member 1`;
      }
    }
    return undefined;
  }

  async #check(): Promise<void> {
    const { versions, invariant } = this.#app;
    const { name, process, data } = this.#first;
    const devices = [...this.#devices.values()];
    const all = [...this.#lost, ...devices];
    this.#verdicts.checkWhole();
    for (const device of devices) this.#checkFinished(device);
    for (const { batches, work } of all) this.#verdicts.checkOrder(batches.filter((batch) => !work.isWithheld(batch)));
    this.#verdicts.checkData(name, dataOf(data));
    const divergence = this.#divergence();
    if (divergence !== undefined) throw violation(1, `In the end, ${divergence}.`);
    for (const device of devices) device.checkSaving();
    for (const check of all.flatMap(({ undoChecks }) => undoChecks)) check.checkRefused();
    process.run(() => checkRowsWhole(data, versions));
    for (const { work, store } of all)
      await this.#onMember('A check of `expectSaved`', () => work.checkExpected(data, store));
    const verdict = await this.#onMember('`invariant`', (member) => invariant?.(member));
    if (verdict === false || typeof verdict === 'string')
      throw new SimulationFailure('Invariant', `The invariant does not hold${verdict ? `: ${verdict}` : '.'}`);
  }

  #checkFinished(device: Device): void {
    const { user, pendingAction, isSaved, isLockedOut } = device;
    const after = `${SETTLE_MS / 1_000} s after the last fault`;
    if (pendingAction !== undefined) {
      const text = `The action \`${pendingAction}\` of ${user} has not finished ${after}. It must not await real I/O.`;
      throw new SimulationFailure('Stuck', text);
    }
    if (!isSaved && !isLockedOut) throw violation(5, `The device of ${user} still has unsent writes ${after}.`);
    device.checkSaved(true);
  }
}
