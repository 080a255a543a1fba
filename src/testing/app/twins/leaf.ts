/**
 * One user's device in a twin run: the app on a real leaf, in Node or in the tabs of a browser.
 *
 * A *twin run* is one of the two runs of a story, whose ends twins.ts compares.
 */
import type { Clock } from '../../../../crdts/causality/clock.ts';
import { hasCode } from '../../../../crdts/errors/error.ts';
import { Positions } from '../../../../crdts/lists/positions.ts';
import { openIn } from '../../../api/store/open-in.ts';
import { replacePositions } from '../../../api/writes/positions.ts';
import type { Space } from '../../../api/store/space/space-api.ts';
import type { Store } from '../../../api/store/store.ts';
import { type RefusedWrite, refusedWrites } from '../../../app/accounts/refused.ts';
import { type UndoHistory, undoHistory } from '../../../app/live/index.ts';
import { issueToken } from '../../../platform/auth/issuer.ts';
import type { OpenOptions } from '../../../runtime/options/options.ts';
import { Random } from '../../kit/random.ts';
import type { Browser } from '../browser/browser.ts';
import { collectionsOf } from '../copy.ts';
import { EXPECTED_OF_ACTIONS, thrownBy } from '../device.ts';
import { Drive } from '../drive.ts';
import type { Line } from '../network.ts';
import type { AppDevice, IsKept } from '../options.ts';
import { Process } from '../scheduler.ts';
import { addressOf, type Stage } from './stage.ts';
import type { Role } from './story.ts';

/** One run of the app, in a tab or in Node. */
interface Tab {
  readonly process: Process;
  readonly store: Store;
  readonly opened: Map<string | undefined, { readonly context: AppDevice; readonly history: UndoHistory | undefined }>;
}

/** A space that is open in a tab. */
export interface View {
  /** For messages, such as "the device of ann, tab 2". */
  readonly name: string;
  readonly space: string | undefined;
  readonly process: Process;
  readonly data: Store | Space;
  readonly collections: AppDevice['collections'];
  readonly history: UndoHistory | undefined;
}

/** An undo cannot wait for a share, and a deleted row may be unable to return. Law 4 checks the reason (../undo.ts). */
const EXPECTED_OF_UNDOS = [...EXPECTED_OF_ACTIONS, 'ShareTooSmall', 'InvalidRow'] as const;

export const whereOf = (space: string | undefined): string => (space === undefined ? '' : ` in ${space}`);

export class Leaf {
  readonly role: Role;
  readonly user: string;
  line!: Line;
  /** Everything that its lists of refused writes have ever shown, by space and id. */
  readonly listed = new Map<string, { readonly space: string | undefined; readonly item: RefusedWrite }>();
  /** The calls of `expectSaved`, apart from those for files. Only members hold a file's contents for certain. */
  readonly expected: { readonly space: string | undefined; readonly what: string; readonly isKept: IsKept }[] = [];
  /** By space: events that the members had before their loss, and that this device knew them to have. */
  readonly confirmed = new Map<string | undefined, Clock>();
  readonly #stage: Stage;
  readonly #drive: Drive | Browser;
  readonly #tabs: Tab[] = [];

  constructor(stage: Stage, role: Role) {
    this.role = role;
    this.user = role.user;
    this.#stage = stage;
    this.#drive = stage.page === undefined ? new Drive() : new stage.page.Browser();
  }

  get views(): View[] {
    return this.#tabs.flatMap(({ process, opened }, index) => {
      const name = `the device of ${this.user}${this.#tabs.length > 1 ? `, tab ${index + 1}` : ''}`;
      const all = process.isDead ? [] : [...opened];
      return all.map(([space, { context, history }]) => {
        return { name, space, process, data: context.space, collections: context.collections, history };
      });
    });
  }

  /** The status of each tab says that no space has anything left to send. */
  get isSent(): boolean {
    // Its token does not cover the app's only space.
    if (this.role.access.size === 0) return true;
    return this.#tabs.every(({ process, store }) => {
      const { leaf, device } = process.run(() => store.status());
      return leaf?.onlyHere === 0 && (device?.unsent ?? 0) + (device?.uncounted ?? 0) === 0;
    });
  }

  /** Describes an open space that is not in sync. */
  get lag(): string | undefined {
    for (const { name, space, process, data } of this.views) {
      const { sync } = process.run(() => data.status());
      if (sync !== 'in sync') return `${name} is "${sync}"${whereOf(space)}`;
    }
    return this.isSent ? undefined : `the device of ${this.user} has unsent writes`;
  }

  /** Whether a member holds back some of its data, so that it may stay behind until the operator decides. */
  get keepsLost(): boolean {
    return this.views.some(
      ({ process, data }) => process.run(() => data.status()).leaf?.keepsLostUntilMs !== undefined,
    );
  }

  // ---------------------------------------------------------------- the app's life

  /** Starts the app, with all named spaces closed. The device stays online or offline. */
  async start(): Promise<void> {
    const { isUp = true, speed } = (this.line as Line | undefined) ?? {};
    this.line = Object.assign(this.#stage.connect(), { isUp }, speed && { speed });
    for (let index = 0; index < Math.max(1, this.#stage.app.tabs); index++) await this.#startTab(index);
  }

  async #startTab(index: number): Promise<void> {
    const { app, key, roles, scheduler } = this.#stage;
    const [{ line, user }, drive] = [this, this.#drive];
    const process =
      drive instanceof Drive ? line.process : new Process(scheduler, Random.of(line.process.random.int(2 ** 32)));
    const options: OpenOptions = {
      role: 'leaf',
      name: 'device',
      user,
      space: app.space,
      join: [addressOf(roles.indexOf(this.role) % app.members)],
      token: async () => issueToken(key, this.role.token),
    };
    replacePositions(new Positions(process.random.bytes(8)));
    const store = await process.run(() => {
      if (!(drive instanceof Drive)) return drive.open(process, line, options);
      const place = app.spaces.size === 0 ? { storage: drive.open(undefined, process) } : { dir: 'simulated' };
      return openIn({ ...line.environment, directories: drive.directoriesOf(process) }, { ...options, ...place });
    });
    store.on('error', (error) => scheduler.fail(thrownBy(`The store of ${user}`, error)));
    this.#tabs[index] = { process, store, opened: new Map() };
    if (app.spaces.size === 0) await this.openSpaces();
  }

  /** Opens each of the user's spaces in each tab. */
  async openSpaces(): Promise<void> {
    for (const tab of this.#tabs.filter(({ process }) => !process.isDead))
      for (const space of this.role.access.keys())
        if (!tab.opened.has(space)) await tab.process.run(() => this.#enter(tab, space));
  }

  async #enter({ process, store, opened }: Tab, space: string | undefined): Promise<void> {
    const { user, version } = this.role;
    const data = space === undefined ? store : await store.space(space);
    const collections = collectionsOf(data, version);
    // An app shows its rows, and a device acts on some of what it reads.
    for (const rows of Object.values(collections)) rows.query().subscribe(() => {});
    const refused = refusedWrites(data);
    const collect = (): void => {
      for (const item of refused.get()) this.listed.set(`${space} ${item.id}`, { space, item });
    };
    refused.subscribe(collect);
    collect();
    const expectSaved: AppDevice['expectSaved'] = (what, isKept, fileKey) => {
      if (fileKey === undefined) this.expected.push({ space, what, isKept });
    };
    const context = { user, store, space: data, collections, random: process.random, expectSaved };
    const { hasUndo, scenario } = this.#stage.app;
    const history = hasUndo || scenario === 'mistake' ? undoHistory(data, { groupMs: 0 }) : undefined;
    try {
      opened.set(space, { context: { ...context, state: await version.start?.(context) }, history });
    } catch (error) {
      throw thrownBy('`start`', error);
    }
  }

  /** A new token makes the store dial at once. */
  async goOnline(): Promise<void> {
    this.line.isUp = true;
    for (const { process, store } of this.#tabs) await process.run(() => store.renewToken());
  }

  async close(): Promise<void> {
    for (const { process, store } of this.#tabs) await process.run(() => store.close());
    this.crash();
  }

  /** Ends the app at once. */
  crash(): void {
    for (const { process } of this.#tabs) this.#end(process);
    this.line.process.isDead = true;
  }

  /** Ends the leader tab at once. */
  crashLeader(): void {
    const leader = (this.#drive as Browser).leaderOf(this.#stage.app.space);
    if (leader !== undefined) this.#end(leader);
  }

  #end(process: Process): void {
    process.isDead = true;
    for (const end of [...this.line.ends]) if (end.process === process) end.break(false);
    if (!(this.#drive instanceof Drive)) this.#drive.release(process);
  }

  /** Starts what has been closed or has crashed. */
  async revive(): Promise<void> {
    if (this.line.process.isDead) return this.start();
    for (const [index, { process }] of this.#tabs.entries()) if (process.isDead) await this.#startTab(index);
  }

  // ---------------------------------------------------------------- what the user does

  /** Begins an action, an undo or a redo, in the tab and space that `seed` picks. */
  act(verb: 'act' | 'undo' | 'redo', seed: number): void {
    const random = Random.of(seed);
    const { process, opened } = random.pick(this.#tabs);
    if (opened.size === 0) return;
    const [space, { context, history }] = random.pick([...opened]);
    const [name, action] =
      verb === 'act' ? random.pick(Object.entries(this.role.version.actions)) : [verb, () => history?.[verb]()];
    this.#stage.note(`${this.user}${whereOf(space)}: ${name}`, `action ${name}`);
    void process.run(async () => {
      try {
        await action({ ...context, random });
      } catch (error) {
        if (hasCode(error, verb === 'act' ? EXPECTED_OF_ACTIONS : EXPECTED_OF_UNDOS))
          this.#stage.note(`${name} of ${this.user} fails with ${error.code}`, `errors ${error.code}`);
        else process.scheduler.fail(thrownBy(`The action \`${name}\` of ${this.user}`, error));
      }
    });
  }
}
