/** A user's device in `testApp`: a disk, and the app that runs on it with a real leaf. */
import { hasCode } from '../../../crdts/error.ts';
import { Positions } from '../../../crdts/positions.ts';
import { refusedWrites } from '../../app/accounts/refused.ts';
import { withheldWrites } from '../../app/accounts/withheld.ts';
import { collection } from '../../app/collections/collection.ts';
import type { OpenOptions } from '../../runtime/options/options.ts';
import { openIn } from '../../api/store/open-in.ts';
import { replacePositions } from '../../api/store/space/positions.ts';
import type { Space } from '../../api/store/space/space-api.ts';
import type { Store } from '../../api/store/store.ts';
import { SimulationFailure } from '../kit/failure.ts';
import { Random } from '../kit/random.ts';
import { Disk } from './disk.ts';
import { type Batch, describe, type Ledger } from './ledger.ts';
import type { Line } from './network.ts';
import type { App, AppDevice, AppVersion, Collections, Definitions } from './options.ts';
import { checkSaving } from './rows.ts';
import { UndoCheck } from './undo.ts';
import type { Verdicts } from './verdicts.ts';
import { Work } from './work.ts';

/** The errors with which a correct store may answer a correct app. The user sees them, so no work is lost silently. */
const EXPECTED = [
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
] as const;

export interface DeviceParts {
  readonly app: App;
  readonly ledger: Ledger;
  readonly verdicts: Verdicts;
  readonly user: string;
  readonly options: Pick<OpenOptions, 'join' | 'space'>;
  readonly issueToken: () => Promise<string>;
  /** Creates a process with a line. */
  readonly connect: () => Line;
  readonly note: (text: string | null, counted?: string) => void;
}

/** One run of the app. */
interface Run {
  readonly store: Store;
  readonly version: AppVersion;
  readonly context: AppDevice;
  readonly undo: UndoCheck | undefined;
  /** The actions that have not finished. */
  readonly pending: Set<{ readonly name: string }>;
}

export const collectionsOf = (store: Store | Space, { collections }: AppVersion): Collections<Definitions> =>
  Object.fromEntries(Object.entries(collections).map(([name, definition]) => [name, collection(store, definition)]));

/** Turns an error of the app's code into a failure of the run. */
export const thrownBy = (who: string, error: unknown): SimulationFailure =>
  error instanceof SimulationFailure ? error : new SimulationFailure('Threw', `${who} threw ${String(error)}`, error);

export class Device {
  readonly user: string;
  readonly work: Work;
  readonly undoChecks: UndoCheck[] = [];
  line!: Line;
  readonly #parts: DeviceParts;
  readonly #disk = new Disk();
  /** Its batches, oldest first, each with the number of its commit. */
  readonly #commits = new Map<Batch, number>();
  #run!: Run;

  constructor(parts: DeviceParts) {
    this.#parts = parts;
    this.user = parts.user;
    this.work = new Work(parts.user, parts.verdicts);
  }

  get store(): Store {
    return this.#run.store;
  }

  get batches(): Batch[] {
    return [...this.#commits.keys()];
  }

  get pendingAction(): string | undefined {
    return [...this.#run.pending][0]?.name;
  }

  get isSaved(): boolean {
    return this.store.status().leaf?.onlyHere === 0;
  }

  /** Its token does not cover the space, so it will never hear that a member has a write. */
  get isLockedOut(): boolean {
    const { space, signIn } = this.store.status();
    return space?.state === 'refused' && signIn?.read.length === 0;
  }

  /** Starts the app. The device stays online or offline. */
  async start(version: AppVersion): Promise<void> {
    const { isUp = true, speed } = (this.line as Line | undefined) ?? {};
    const line = (this.line = this.#parts.connect());
    Object.assign(line, { isUp }, speed && { speed });
    this.#run = await line.process.run(() => this.#open(line, version));
  }

  async #open(line: Line, version: AppVersion): Promise<Run> {
    const { app, ledger, user, options, issueToken, note } = this.#parts;
    const { process } = line;
    const token = async (): Promise<string> => {
      if (!line.isUp) throw new Error('The device is offline.');
      return issueToken();
    };
    replacePositions(new Positions(process.random.bytes(8)));
    const storage = this.#disk.open(process);
    const store = await openIn(line.environment, { ...options, storage, role: 'leaf', name: 'device', user, token });
    store.on('error', (error) => process.scheduler.fail(thrownBy(`The store of ${user}`, error)));
    const collections = collectionsOf(store, version);
    const undo = app.hasUndo ? new UndoCheck(store, ledger) : undefined;
    if (undo !== undefined) this.undoChecks.push(undo);
    ledger.follow(store, user, (batch) => {
      note(`${batch.name}: ${describe(batch)}`, 'batches written');
      this.#commits.set(batch, this.#disk.nextCommit);
      if (batch.isRecorded) this.work.add(batch);
      undo?.written(batch);
    });
    for (const list of [refusedWrites(store), withheldWrites(store)]) list.subscribe(() => this.work.collect(store));
    const expectSaved: AppDevice['expectSaved'] = (what, isKept, fileKey) => this.work.expect(what, isKept, fileKey);
    const context = { user, store, collections, random: process.random, expectSaved };
    try {
      return {
        store,
        version,
        undo,
        pending: new Set(),
        context: { ...context, state: await version.start?.(context) },
      };
    } catch (error) {
      throw thrownBy('`start`', error);
    }
  }

  async close(): Promise<void> {
    await this.line.process.run(() => this.store.close());
    this.crash();
  }

  /** Ends the process at once. The batches that were not durable are gone, and the app was never told otherwise. */
  crash(): void {
    const { isUp } = this.line;
    this.line.process.isDead = true;
    this.line.cut(false);
    this.line.isUp = isUp;
    for (const [batch, commit] of this.#commits) {
      if (this.#disk.isDurable(commit)) continue;
      this.#parts.note(`${batch.name} was not on the disk yet`, 'batches lost in a crash');
      this.#commits.delete(batch);
      this.#parts.ledger.erase(batch);
      this.work.erase(batch);
    }
  }

  /** Begins one of the actions. */
  act(seed: number): void {
    const { version, context, pending } = this.#run;
    const { process } = this.line;
    const random = Random.of(seed);
    const [name, action] = random.pick(Object.entries(version.actions));
    const running = { name };
    this.#parts.note(`${this.user}: ${name}`, `action ${name}`);
    pending.add(running);
    void process.run(async () => {
      try {
        await action({ ...context, random });
      } catch (error) {
        this.#caught(`The action \`${name}\` of ${this.user}`, error);
      } finally {
        pending.delete(running);
      }
    });
  }

  undo(): void {
    try {
      const { batch, kind, fileKeys } = this.line.process.run(() => (this.#run.undo as UndoCheck).undo());
      if (batch !== undefined) this.work.add(batch);
      this.work.forgetFiles(fileKeys);
      this.#parts.note(null, `undos of ${kind} steps`);
    } catch (error) {
      this.#caught(`The undo of ${this.user}`, error);
    }
  }

  #caught(who: string, error: unknown): void {
    if (hasCode(error, EXPECTED)) this.#parts.note(`${who} fails with ${error.code}`, `errors ${error.code}`);
    else this.line.process.scheduler.fail(thrownBy(who, error));
  }

  /** Checks law 3. */
  checkSaving(): void {
    const count = this.line.process.run(() => checkSaving(this.user, this.store, this.#run.version));
    if (count > 0) this.#parts.note(null, 'saves of shown rows');
  }

  /** Checks law 5, if the status says that everything is saved, or if nothing more will be sent. */
  checkSaved(isFinal = false): void {
    this.line.process.run(() => this.work.collect(this.store));
    if (isFinal || this.isSaved)
      this.work.checkSaved((batch) => this.#disk.isDurable(this.#commits.get(batch) ?? Infinity));
  }
}
