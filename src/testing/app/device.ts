/**
 * A device in `testApp`, from one user's sign-in to their sign-out: the app that runs on it, with a real leaf.
 *
 * A device has a *line*, which is its connection to the network (network.ts), and one `Copy` for each space (copy.ts).
 * laws.ts lists the laws by number. An id such as F133 names an entry of docs/reference/KNOWN-FAULTS.md.
 */
import { HearsayError, hasCode } from '../../../crdts/errors/error.ts';
import { Positions } from '../../../crdts/lists/positions.ts';
import { withheldWrites } from '../../app/accounts/withheld.ts';
import type { Upload } from '../../app/files/outbox.ts';
import { isWithheld } from '../../app/files/withheld.ts';
import { hostOf } from '../../../crdts/handles/host-owner.ts';
import type { OpenOptions } from '../../runtime/options/options.ts';
import { openIn } from '../../api/store/open-in.ts';
import { replacePositions } from '../../api/writes/positions.ts';
import type { Space } from '../../api/store/space/space-api.ts';
import type { Store } from '../../api/store/store.ts';
import type { StoreStatus } from '../../api/types/status.ts';
import { SimulationFailure } from '../kit/failure.ts';
import { Random } from '../kit/random.ts';
import { excuseOf } from '../kit/excuses.ts';
import { checkCatchUp } from './catch-up.ts';
import { collectionsOf, Copy, type CopyParts, type Opened, STATUS_LAG_MS } from './copy.ts';
import type { Browser } from './browser/browser.ts';
import { Drive } from './drive.ts';
import { violation } from './laws.ts';
import { MarkCheck } from './marks.ts';
import type { Line } from './network.ts';
import type { App, AppDevice, Version } from './options.ts';
import { RelationCheck } from './relations.ts';
import { checkFree, checkSaving } from './rows.ts';
import { Process } from './scheduler.ts';
import { SHORTAGES } from './stocks.ts';
import type { TestedSpace } from './tested-space.ts';
import type { UndoCheck } from './undo.ts';
import { dataOf, nameOf } from './values.ts';
import { isRetrying } from '../../platform/system/stalled-waits.ts';
import { prefixesFrom } from '../../core/cluster/prefixes.ts';
import type { Batch } from './batch.ts';

/** The errors with which a correct store may answer a correct app. The user sees them, so no work is lost silently. */
export const EXPECTED_OF_ACTIONS = [
  'NotPermitted',
  'OutsideInterests',
  'WriteRefused',
  'TokenExpired',
  'TokenRevoked',
  'FileUnavailable',
  'Overloaded',
  'QuorumNotReached',
  'Timeout',
  'StorageClosed',
  ...SHORTAGES,
] as const;

/** A leader tab that is to die at a message does so after this time at the latest. */
const DEATH_MS = 100;

/** What may be left of a storage fault at a `close()`. The store's next try can take 2 s more, and both must fit its 5 s. */
const CLOSE_WAIT_MS = 2_000;

export interface DeviceParts {
  readonly app: App;
  /** The space of the store is first. */
  readonly spaces: readonly TestedSpace[];
  readonly user: string;
  /** The user, as messages name them. A user may be signed in on several devices. */
  readonly who: string;
  readonly drive: Drive | Browser;
  readonly options: Pick<OpenOptions, 'join' | 'space'>;
  readonly issueToken: () => Promise<string>;
  /** Creates a process with a line. */
  readonly connect: () => Line;
  /** Adds `text` to the story that a failure shows, and counts the name `counted` (world.ts). */
  readonly note: (text: string | null, counted?: string) => void;
}

/** One run of the app, in a tab or in Node. */
interface Run {
  readonly process: Process;
  readonly store: Store;
  readonly version: Version;
  /** The actions that have not finished. */
  readonly pending: Set<{ readonly name: string }>;
}

/** Turns an error of the app's code into a failure of the run. */
export const thrownBy = (who: string, error: unknown): SimulationFailure =>
  error instanceof SimulationFailure ? error : new SimulationFailure('Threw', `${who} threw ${String(error)}`, error);

export class Device {
  readonly user: string;
  readonly who: string;
  readonly drive: Drive | Browser;
  /** The space of the store, and the spaces of the option `spaces`. */
  readonly home: Copy;
  readonly named: readonly Copy[];
  line!: Line;
  readonly #parts: DeviceParts;
  #runs: Run[] = [];
  /** The one that the user is in. */
  #run!: Run;
  /** When the latest fault of the storage ends. */
  #faultEndMs = -Infinity;

  constructor(parts: DeviceParts) {
    const { user, who, drive, spaces, note } = parts;
    const [home, ...named] = spaces.map(
      (space) => new Copy({ space, who, note, disk: () => this.#diskOf(space), tab: () => this.process }),
    );
    this.#parts = parts;
    this.user = user;
    this.who = who;
    this.drive = drive;
    this.home = home as Copy;
    this.named = named;
    if (drive instanceof Drive) return;
    for (const { space, forwarded } of this.copies) drive.watch(space.name ?? parts.app.space, forwarded);
    drive.databases.onCommit = () => this.copies.forEach((copy) => copy.committed());
  }

  get #browser(): Browser | undefined {
    return this.drive instanceof Drive ? undefined : this.drive;
  }

  #diskOf({ name }: TestedSpace): ReturnType<CopyParts['disk']> {
    return this.drive instanceof Drive ? this.drive.disks.get(name) : this.drive.stored(name ?? this.#parts.app.space);
  }

  has(space: TestedSpace): boolean {
    return this.#diskOf(space) !== undefined;
  }

  readableIn(space: TestedSpace): readonly string[] {
    const { read = [], write = [] } = this.status().signIn ?? {};
    return space.name === undefined ? prefixesFrom([...read, ...write], this.user) : space.readableBy(this.user);
  }

  get process(): Process {
    return this.#run.process;
  }

  /** The user goes to that tab. */
  focus(index: number): void {
    this.#run = this.#runs[index] as Run;
  }

  get #where(): string {
    return this.#runs.length > 1 ? `${this.who}, tab ${this.#runs.indexOf(this.#run) + 1}` : this.who;
  }

  get store(): Store {
    return this.#run.store;
  }

  get copies(): Copy[] {
    return [this.home, ...this.named];
  }

  get batches(): Batch[] {
    return this.copies.flatMap(({ batches }) => batches);
  }

  get pendingAction(): string | undefined {
    return this.#runs.flatMap(({ pending }) => [...pending])[0]?.name;
  }

  /** The status says that no space has anything left to send. */
  get isSent(): boolean {
    const { leaf, device } = this.status();
    return leaf?.onlyHere === 0 && (device === undefined || (device?.unsent === 0 && device.uncounted === 0));
  }

  /** Reading a status can start a commit. That must be a task of the app's process, so that a crash ends it. */
  status(data: Store | Space = this.store): StoreStatus {
    return this.process.run(() => data.status());
  }

  /** A page's outbox has a file that is neither uploaded nor listed as unsaved. `status().leaf` does not count those. */
  get hasUnsentFiles(): boolean {
    const { local } = this.status();
    const isLost = this.isLockedOut || (local !== undefined && local.state !== 'held');
    return this.#waitingFiles(this.home).some((upload) => !isWithheld(upload, isLost));
  }

  #waitingFiles({ space }: Copy): Upload[] {
    return this.#browser?.waitingFiles(space.name ?? this.#parts.app.space) ?? [];
  }

  /** Its token does not cover the space, so it will never hear that a member has a write. */
  get isLockedOut(): boolean {
    const { space, signIn } = this.status();
    return space?.state === 'refused' && signIn?.read.length === 0;
  }

  /** It has sent everything, and its open spaces have what the members have. */
  get isSynced(): boolean {
    if (this.isLockedOut) return true;
    return (
      this.isSent &&
      this.copies.every(({ space, opened }) => {
        if (opened === undefined) return true;
        const { links, local, sync } = this.status(opened.data);
        if (space.isDeleted) return local?.state !== 'held';
        if (space.name !== undefined && space.readableBy(this.user).length === 0) return local?.state === 'lost';
        if (links.length === 0) return false;
        return (
          space.hasAllEvents(opened.data) ||
          (this.named.length > 0 && sync === 'in sync' && space.hasAllWrites(opened.data))
        );
      })
    );
  }

  // ---------------------------------------------------------------- the app's life

  /** Starts the app, with all named spaces closed. The device stays online or offline. */
  async start(version: Version): Promise<void> {
    const { isUp = true, speed } = (this.line as Line | undefined) ?? {};
    const line = (this.line = this.#parts.connect());
    Object.assign(line, { isUp }, speed && { speed });
    this.#runs = [];
    for (let index = 0; index < Math.max(1, this.#parts.app.tabs); index++) await this.#startTab(index, version);
  }

  async #startTab(index: number, version: Version): Promise<void> {
    const { scheduler, random } = this.line.process;
    const process = this.#browser ? new Process(scheduler, Random.of(random.int(2 ** 32))) : this.line.process;
    // A new page cannot tell storage that is away (indexeddb.ts) from storage that the browser denies. So no tab starts
    // during that fault.
    await this.#storageBack();
    for (const { tabs } of this.copies) for (const tab of tabs.keys()) if (tab.isDead) tabs.delete(tab);
    await process.run(() => this.#open(index, process, version));
  }

  async #open(index: number, process: Process, version: Version): Promise<void> {
    const { user, who, drive, issueToken } = this.#parts;
    const { line } = this;
    const token = async (): Promise<string> => {
      if (!line.isUp) throw new Error('The device is offline.');
      return issueToken();
    };
    replacePositions(new Positions(process.random.bytes(8)));
    const options: OpenOptions = { ...this.#parts.options, role: 'leaf', name: 'device', user, token };
    const store = await (drive instanceof Drive
      ? this.#openInNode(drive, options)
      : drive.open(process, line, options));
    store.on('error', (error) => this.#failed(`The store of ${who}`, error));
    this.#run = this.#runs[index] = { process, store, version, pending: new Set() };
    if (this.named.length === 0) await this.#enter(this.home, store);
    else this.home.open(store, version, false);
  }

  #openInNode(drive: Drive, options: OpenOptions): Promise<Store> {
    const { process, environment } = this.line;
    const place = this.named.length === 0 ? { storage: drive.open(undefined, process) } : { dir: 'simulated' };
    return openIn({ ...environment, directories: drive.directoriesOf(process) }, { ...options, ...place });
  }

  /** Runs the app's `start` in a space. */
  async #enter(copy: Copy, space: Store | Space): Promise<void> {
    const { store, version } = this.#run;
    const collections = collectionsOf(space, version);
    const opened = copy.open(space, version, this.#parts.app.hasUndo);
    const { process } = this;
    opened.relations = new RelationCheck(`The device of ${this.#where}${copy.space.where}`, space, version);
    opened.marks = new MarkCheck(`The device of ${this.#where}${copy.space.where}`, space, version);
    opened.relations.follow(() => copy.tabs.get(process) === opened);
    const expectSaved: AppDevice['expectSaved'] = (what, isKept, fileKey) => copy.work.expect(what, isKept, fileKey);
    const context = { user: this.user, store, space, collections, random: this.process.random, expectSaved };
    try {
      opened.context = { ...context, state: await version.start?.(context) };
    } catch (error) {
      throw thrownBy('`start`', error);
    }
  }

  async close(): Promise<void> {
    await this.#untilCloseCanWait();
    for (const { process, store } of this.#runs) await process.run(() => store.close());
    this.crash();
  }

  /**
   * A `close()` that has waited 5 s for the storage leaves its writes to the next visit. Known limit: the ledger cannot follow
   * them there, so a story closes only in the last seconds of a long fault.
   */
  async #untilCloseCanWait(): Promise<void> {
    const { process } = this.line;
    const earlyMs = this.#faultEndMs - CLOSE_WAIT_MS - process.scheduler.nowMs;
    if (earlyMs > 0) await process.sleep(earlyMs);
  }

  /** Ends the process at once. */
  crash(): void {
    const { isUp } = this.line;
    this.line.process.isDead = true;
    this.line.cut(false);
    this.line.isUp = isUp;
    for (const { process } of this.#runs) this.#end(process);
  }

  #end(process: Process): void {
    process.isDead = true;
    for (const end of [...this.line.ends]) if (end.process === process) end.break(false);
    this.#browser?.release(process);
    for (const copy of this.copies) copy.ended();
  }

  /** See the event `tabs` in story.ts. Most tabs run the same action, so that they write to the same record. */
  async actInTabs(copy: Copy, seed: number, messageCount: number | undefined): Promise<void> {
    const random = Random.of(seed, 6);
    for (this.#run of this.#runs) await this.openSpace(copy);
    for (this.#run of this.#runs)
      this.act(copy, seed + this.#runs.indexOf(this.#run), random.chance(0.7) ? seed : undefined);
    if (messageCount !== undefined) await this.#replaceLeader(messageCount);
  }

  async #replaceLeader(messageCount: number): Promise<void> {
    const browser = this.drive as Browser;
    const leader = browser.leaderOf(this.#parts.app.space);
    if (leader === undefined) return;
    const index = this.#runs.findIndex(({ process }) => process === leader);
    const die = (): void => {
      browser.onMessage = undefined;
      this.#parts.note(`tab ${index + 1} of ${this.who}, the leader, dies and is opened again`, 'leaders died');
      this.#end(leader);
    };
    let left = messageCount;
    browser.onMessage = (...tabs) => tabs.includes(leader) && left-- === 0 && die();
    await this.line.process.sleep(DEATH_MS);
    if (!leader.isDead) die();
    await this.#startTab(index, this.#run.version);
  }

  /** `clock` is a process that outlasts the device. */
  failStorage(fault: 'full' | 'away', forMs: number, clock: Process): void {
    const { databases } = this.drive as Browser;
    if (databases.fault !== undefined) return;
    this.#parts.note(`the storage of ${this.who} is ${fault} for ${forMs} ms`, `times storage was ${fault}`);
    databases.fault = fault;
    this.#faultEndMs = clock.after(forMs, () => (databases.fault = undefined)).atMs;
  }

  async #storageBack(): Promise<void> {
    while (this.#browser?.databases.fault === 'away') await this.line.process.sleep(50);
  }

  /** Destroys the store, and checks laws 5 and 6. Returns false if the store refuses, because work would be lost. */
  async signOut(isForced: boolean): Promise<boolean> {
    const { who, drive } = this;
    if (!(await this.#unlessUnsent(() => this.store.destroy({ isForced })))) return false;
    for (const copy of this.copies) {
      const [path] = copy.opened === undefined ? [] : dataOf(copy.opened.data).keys();
      if (path !== undefined)
        throw violation(6, `After the sign-out of ${who}, the app still reads ${nameOf(path)}${copy.space.where}.`);
      copy.tabs.clear();
      if (!isForced) copy.checkAllSaved();
    }
    // A load that was under way must not create its storage again.
    await this.line.process.sleep(100);
    const stored: Iterable<string | undefined> = (drive instanceof Drive ? drive.disks : drive.databases.byName).keys();
    const left = Array.from(stored, (name) => name ?? 'the default space');
    if (left.length > 0) throw violation(6, `After the sign-out of ${who}, the device still has ${left.join(', ')}.`);
    this.crash();
    return true;
  }

  async #unlessUnsent(remove: () => Promise<void>): Promise<boolean> {
    await this.#storageBack();
    try {
      await this.process.run(remove);
      return true;
    } catch (error) {
      if (!hasCode(error, ['WritesUnsent'])) throw error;
      this.#parts.note('the store refuses, because work would be lost', 'errors WritesUnsent');
      return false;
    }
  }

  // ---------------------------------------------------------------- named spaces

  /** Returns the space of a step. Users rarely try a space that does not list them. */
  spaceFor(seed: number): Copy {
    const random = Random.of(seed, 3);
    const own = this.named.filter(({ space }) => space.rights.has(this.user));
    return random.pick(own.length === 0 || random.chance(0.05) ? this.named : own) ?? this.home;
  }

  /** Does nothing if the space is open. */
  async openSpace(copy: Copy): Promise<void> {
    const { name } = copy.space;
    if (copy.opened !== undefined || name === undefined) return;
    const { process } = this;
    await this.#storageBack();
    this.#parts.note(`${this.#where} opens ${name}`, 'spaces opened');
    await process.run(async () => {
      const space = await this.store.space(name);
      space.on('error', (error) => this.#failed(`The space ${name} of ${this.who}`, error));
      await this.#enter(copy, space);
    });
  }

  async closeSpace(copy: Copy): Promise<void> {
    if (copy.opened === undefined) return;
    const { data } = copy.opened;
    await this.#untilCloseCanWait();
    const { note } = this.#parts;
    note(`${this.#where} closes ${copy.space.name}`, 'spaces closed');
    if (this.status(data).local?.unsent !== 0) note(null, 'spaces closed with unsent writes');
    copy.collect();
    copy.tabs.delete(this.process);
    await this.process.run(() => data.close());
  }

  async dropSpace(copy: Copy): Promise<void> {
    const name = copy.space.name as string;
    for (this.#run of this.#runs) await this.closeSpace(copy);
    this.#parts.note(`${this.who} drops ${name}`);
    if (!(await this.#unlessUnsent(() => this.store.device.drop(name)))) return;
    this.#parts.note(null, 'spaces dropped');
    copy.checkAllSaved();
    if (this.has(copy.space)) throw violation(6, `${this.who} has dropped ${name}, but the device still has it.`);
  }

  /** Describes a record of a named space that the device has, and that its user may not read. */
  get forbidden(): string | undefined {
    return this.named.map((copy) => copy.forbidden(copy.space.readableBy(this.user))).find(Boolean);
  }

  // ---------------------------------------------------------------- what the user does

  /** Begins one of the actions, which `choice` picks if it is given. The space must be open. */
  act(copy: Copy, seed: number, choice?: number): void {
    const { version, pending } = this.#run;
    const context = copy.opened?.context as AppDevice;
    const { process } = this;
    const random = Random.of(seed);
    const [name, action] = (choice === undefined ? random : Random.of(choice)).pick(Object.entries(version.actions));
    const running = { name };
    this.#parts.note(`${this.#where}${copy.space.where}: ${name}`, `action ${name}`);
    pending.add(running);
    void process.run(async () => {
      try {
        await action({ ...context, random });
      } catch (error) {
        this.#caught(`The action \`${name}\` of ${this.who}`, error);
      } finally {
        pending.delete(running);
      }
    });
  }

  /** The space must be open. */
  revert(copy: Copy, verb: 'undo' | 'redo'): void {
    const { undo } = copy.opened as Opened;
    this.#parts.note(`${this.#where}${copy.space.where}: ${verb}`);
    try {
      const { batch, kind, fileKeys } = this.process.run(() => (undo as UndoCheck).revert(verb));
      if (batch !== undefined) copy.work.add(batch);
      copy.work.forgetFiles(fileKeys);
      this.#parts.note(null, `${verb}s of ${kind} steps`);
    } catch (error) {
      // An undo cannot wait for a share. An action can, so there this error is a mistake of the app.
      if (hasCode(error, ['ShareTooSmall'])) this.#parts.note(`the ${verb} lacks a share`, `errors ${error.code}`);
      else this.#caught(`The ${verb} of ${this.who}`, error);
    }
  }

  #failed(what: string, error: unknown): void {
    // Copy checks that the writes are kept.
    if (isRetrying(error)) return this.#parts.note(`${what} reports a long stall`, 'long stalls');
    const isPassing = this.#browser?.databases.fault !== undefined && hasCode(error, ['StorageFull', 'StorageFailed']);
    const failure = isPassing ? violation(5, `${what} stops for good: ${String(error)}`) : thrownBy(what, error);
    this.line.process.scheduler.fail(failure);
  }

  #caught(who: string, error: unknown): void {
    // During a fault of the storage, an action may fail with `StorageFull` or `StorageFailed`, because a page cannot
    // keep a file's contents until the fault ends. The page must still keep its batches, which `Copy` checks.
    const isFaulty = this.process.scheduler.nowMs <= this.#faultEndMs || this.#browser?.databases.fault !== undefined;
    const expected = this.named.some(({ space }) => space.isDeleted)
      ? ([...EXPECTED_OF_ACTIONS, 'SpaceDeleted'] as const)
      : EXPECTED_OF_ACTIONS;
    if (hasCode(error, isFaulty || isRetrying(error) ? [...expected, 'StorageFull', 'StorageFailed'] : expected))
      this.#parts.note(`${who} fails with ${error.code}`, `errors ${error.code}`);
    else this.line.process.scheduler.fail(thrownBy(who, error));
  }

  // ---------------------------------------------------------------- checks

  /** Checks law 3, and that deleted rows reserve nothing. */
  checkSaving(): void {
    for (const { opened } of this.copies) {
      const count = opened && this.process.run(() => checkSaving(this.who, opened.data, this.#run.version));
      if (count) this.#parts.note(null, 'saves of shown rows');
      if (opened !== undefined) this.process.run(() => checkFree(this.who, opened.data, this.#run.version));
    }
  }

  /** Checks laws 11 and 12 with the rights that the user really has. Call in the end. */
  checkOrphans(): void {
    for (const { space, tabs, work } of this.copies.filter(({ space }) => !space.isDeleted))
      for (const [tab, { data, relations }] of tabs) {
        if (tab.isDead || relations === undefined) continue;
        tab.run(() => {
          const prefixes = this.readableIn(space);
          relations.check(prefixes);
          work.checkOrphans(space.ledger, data, relations.orphans(prefixes));
        });
      }
  }

  /** Checks law 7. */
  checkSeparate(): void {
    for (const { space, opened } of this.copies)
      if (opened !== undefined) space.checkSeparate(`the device of ${this.who}`, opened.data, this.#parts.spaces);
  }

  /** Whether this is a follower tab whose status counts withheld writes that have yet to reach its list. */
  #isListBehind(data: Store | Space): boolean {
    const isFollower = hostOf(data).context?.observed?.isMirror === true;
    const isCounted = isFollower && (this.status(data).local?.withheld ?? 0) > 0;
    return isCounted && this.process.run(() => withheldWrites(data).get().length === 0);
  }

  /** Checks law 5 for each open space whose status says that it is saved, or if nothing more will be sent. */
  checkSaved(isFinal = false): void {
    this.#checkFilesCounted();
    for (const copy of this.copies) {
      if (copy.opened === undefined) continue;
      copy.collect();
      const status = this.status(copy.opened.data);
      const { leaf, local } = status;
      if (checkCatchUp(`The device of ${this.#where}`, copy.space, copy.opened.data, status, this.line.ends.size === 0))
        this.#parts.note(null, 'times a copy caught up');
      this.#checkMarks(copy, isFinal);
      if (!isFinal && this.#isListBehind(copy.opened.data)) this.#parts.note(null, excuseOf('F133'));
      else if (isFinal || (local?.unsent ?? leaf?.onlyHere) === 0) copy.checkSaved('its status', isFinal);
    }
    if (this.named.length === 0 || this.status().device?.isSaved !== true) return;
    this.#parts.note(null, 'times all spaces were saved');
    for (const copy of this.copies) copy.checkSaved('status().device');
  }

  #checkMarks(copy: Copy, isFinal: boolean): void {
    const { process } = this;
    const { batches, isKnown } = copy;
    const calmMs = process.scheduler.nowMs - this.#faultEndMs;
    const files = this.#waitingFiles(copy);
    const truth = { batches, isKnown, files, calmMs, isFinal, untrackedKeys: copy.space.ledger.untrackedKeys };
    const count = process.run(() => copy.opened?.marks?.check(truth));
    if (count) this.#parts.note(null, 'times rows were marked as unsent');
  }

  #checkFilesCounted(): void {
    const { device, unsaved = device } = this.status();
    if (unsaved === undefined || unsaved.unsent + unsaved.withheld + (device?.uncounted ?? 0) > 0) return;
    const isOld = ({ description }: Upload): boolean =>
      description.storedMs < this.process.run(() => Date.now()) - STATUS_LAG_MS;
    const files = this.copies.flatMap((copy) => this.#waitingFiles(copy));
    const file = files.find(isOld);
    if (file !== undefined)
      throw violation(5, `The status of ${this.who} counts no unsaved work, but the file ${file.key} is on no member.`);
    if (files.length > 0) this.#parts.note(null, excuseOf('F133'));
  }

  /** Checks law 5 for the batches of all tabs until now, if `device.saved()` resolves. The story goes on meanwhile. */
  awaitSaved(): void {
    const { process, store } = this;
    const earlier = new Set(this.batches);
    const confirmations = this.copies.map(({ work }) => work.confirmation());
    const check = (): void => {
      for (const confirm of confirmations) confirm();
      this.#parts.note(null, 'waits until saved');
      for (const { work } of this.copies) work.checkBatches('device.saved()', (batch) => earlier.has(batch));
    };
    void process.run(() =>
      store.device
        .saved()
        .then(check, (error: unknown) => {
          if (!(error instanceof HearsayError)) throw error;
        })
        .catch((error: unknown) => process.scheduler.fail(error)),
    );
  }

  /** Checks law 5 for each closed space in which the device's list shows no work. */
  async checkListed(): Promise<void> {
    if (this.named.length === 0 || this.status().device?.uncounted !== 0) return;
    if (this.#browser?.databases.fault !== undefined) return;
    const listed = await this.process.run(() => this.store.device.list());
    for (const copy of this.named) {
      const { unsent = 0, withheld = 0, refused = 0 } = listed.find(({ name }) => name === copy.space.name) ?? {};
      if (copy.opened === undefined && unsent + withheld + refused === 0) copy.checkSaved('device.list()');
    }
  }
}
