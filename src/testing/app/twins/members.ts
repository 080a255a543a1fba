/**
 * The members of a twin run. After their loss, they restart from their disks or are restored from a backup.
 *
 * A *twin run* is one of the two runs of a story, whose ends twins.ts compares.
 */
import { hasCode } from '../../../../crdts/errors/error.ts';
import { Positions } from '../../../../crdts/lists/positions.ts';
import { Client } from '../../../api/client/index.ts';
import { type ApiStore, createApi, responseOf } from '../../../api/http/api.ts';
import { type Environment, openIn } from '../../../api/store/open-in.ts';
import { replacePositions } from '../../../api/writes/positions.ts';
import type { Space } from '../../../api/store/space/space-api.ts';
import type { Store } from '../../../api/store/store.ts';
import { takeOver } from '../../../api/store/take-over.ts';
import type { RecoveryOptions } from '../../../api/types/recovery.ts';
import { collection } from '../../../app/collections/collection.ts';
import type { Purger } from '../../../core/replica/trash/purger.ts';
import type { Authorize } from '../../../runtime/spaces/rights/authorize.ts';
import { Random } from '../../kit/random.ts';
import { collectionsOf } from '../copy.ts';
import { thrownBy } from '../device.ts';
import { Disk } from '../disk.ts';
import type { Line } from '../network.ts';
import type { AppMember } from '../options.ts';
import { EXPECTED_OF_SCRIPTS, pushSchema } from '../scripts.ts';
import { restoredDisk } from './restored-disk.ts';
import { addressOf, type Stage } from './stage.ts';
import { spacesOf } from './story.ts';

/** After a `plain restore`, the recovery window opens only once all devices have synced without it. */
export type Way = 'restart' | 'restore' | 'plain restore';

/** The end of a run waits for the purge of a trash whose retention is at most this. */
const RETENTION_MS_MAX = 60_000;

const HELD_MS = 2 ** 40;

export interface Member {
  readonly name: string;
  readonly disk: Disk;
  readonly line: Line;
  readonly store: Store;
  /** Its copies of the app's spaces. */
  readonly copies: Map<string | undefined, Store | Space>;
}

export class Members {
  readonly all: Member[] = [];
  readonly #stage: Stage;
  /** The bytes of the backup. */
  #backup: Promise<Uint8Array[]> | undefined;
  /**
   * While true, no delete is closed. It is set for restarted members until the devices are back. Restored members must
   * postpone that themselves, which the comparison of the two runs then checks.
   */
  #isRetentionHeld = false;
  readonly #purgers: Purger[] = [];

  constructor(stage: Stage) {
    this.#stage = stage;
  }

  get first(): Member {
    return this.all[0] as Member;
  }

  get #hasSpaces(): boolean {
    const { space, spaces } = this.#stage.app;
    return space !== undefined || spaces.size > 0;
  }

  async found(): Promise<void> {
    const { app } = this.#stage;
    await this.#form(new Disk());
    const { line } = this.first;
    if (Object.keys(app.scripts).length > 0) await line.process.run(() => pushSchema(this.#apiOf(line), app));
  }

  /** Starts the first member on `disk`. The others join it with empty disks. */
  async #form(disk: Disk): Promise<void> {
    const { line, store } = await this.#start(0, disk);
    for (let index = 1; index < this.#stage.app.members; index++) await this.#start(index, new Disk());
    await this.#untilJoined();
    if (this.#hasSpaces) {
      await line.process.run(() => store.spaces.enable());
      await this.#stage.until(() => this.all.every((member) => member.store.spaces.copies !== null));
    }
    for (const member of this.all) await this.#openSpaces(member);
  }

  #untilJoined(): Promise<void> {
    const isJoined = ({ line, store }: Member): boolean => {
      const { links, isReady } = line.process.run(() => store.status());
      return isReady && links.filter(({ role }) => role === 'member').length === this.#stage.app.members - 1;
    };
    return this.#stage.until(() => this.all.every(isJoined));
  }

  async #start(index: number, disk: Disk): Promise<Member> {
    const { app, key, roles, scheduler } = this.#stage;
    const name = `member ${index + 1}`;
    const line = this.#stage.connect();
    const { process } = line;
    const authorize: Authorize = ({ user, space }) =>
      process.sleep(10).then(() => roles.find((role) => role.user === user)?.answers.get(space));
    const options = {
      name,
      key,
      storage: disk.open(process),
      listen: { port: Number(new URL(addressOf(index)).port) },
      addresses: [addressOf(index)],
      join: index === 0 ? [] : [addressOf(0)],
      validate: app.rules,
      authorize: app.spaces.size === 0 ? undefined : authorize,
    };
    replacePositions(new Positions(process.random.bytes(8)));
    const roleWith: Environment['roleWith'] =
      (...given) =>
      (parts) => {
        const role = line.environment.roleWith(...given)(parts);
        if (role.purger !== undefined) this.#holdRetentions(role.purger);
        return role;
      };
    const store = await process.run(() => openIn({ ...line.environment, roleWith }, options));
    store.on('error', (error) => scheduler.fail(thrownBy(`The store of ${name}`, error)));
    return (this.all[index] = { name, disk, line, store, copies: new Map() });
  }

  /** The store sets `retentionOf` after the replica has been made. */
  #holdRetentions(purger: Purger): void {
    let { retentionOf } = purger;
    Object.defineProperty(purger, 'retentionOf', {
      get: () => (this.#isRetentionHeld ? () => HELD_MS : retentionOf),
      set(given: Purger['retentionOf']) {
        retentionOf = given;
      },
    });
    this.#purgers.push(purger);
  }

  async #openSpaces({ line, store, copies }: Member): Promise<void> {
    const { app } = this.#stage;
    for (const space of spacesOf(app)) {
      const name = space ?? app.space;
      const data = name === undefined ? store : await line.process.run(() => store.space(name));
      line.process.run(() => collectionsOf(data, app.versions[0]));
      copies.set(space, data);
    }
  }

  /** Calls the app's code on the first member. */
  async call<Result>(who: string, space: string | undefined, work: (member: AppMember) => Result): Promise<Result> {
    const { line, copies } = this.first;
    const store = copies.get(space) as Store | Space;
    try {
      return await line.process.run(() =>
        work({ store, collections: collectionsOf(store, this.#stage.app.versions[0]) }),
      );
    } catch (error) {
      throw thrownBy(who, error);
    }
  }

  #apiOf(line: Line): ReturnType<typeof createApi> {
    return createApi(line.served as ApiStore, { hasRules: this.#stage.app.rules !== undefined });
  }

  /** Runs the script that `seed` picks, to its end. */
  async runScript(seed: number): Promise<void> {
    const { app } = this.#stage;
    const random = Random.of(seed);
    const [name, script] = random.pick(Object.entries(app.scripts));
    const [space = app.space, { line }] = [random.pick(spacesOf(app)), random.pick(this.all)];
    this.#stage.note(`a script${space === undefined ? '' : ` in ${space}`}: ${name}`, `script ${name}`);
    await line.process.run(async () => {
      const api = this.#apiOf(line);
      const node = new Client(addressOf(0), {
        fetch: async (url, init) => {
          const body: unknown = init.body === undefined ? undefined : JSON.parse(init.body);
          return responseOf(await api.ask({ ...init, url: url.slice(addressOf(0).length), body }));
        },
      });
      const client = space === undefined ? node : node.space(space);
      const definitions = Object.entries(app.versions[0].collections);
      const collections = Object.fromEntries(definitions.map(([each, rows]) => [each, collection(client, rows)]));
      try {
        await script({ client, collections, random });
      } catch (error) {
        if (!hasCode(error, EXPECTED_OF_SCRIPTS)) throw thrownBy(`The script \`${name}\``, error);
      }
    });
  }

  /** A backup loads code, which may take real time. So the story does not wait for it, and it has its own randomness. */
  async backUp(): Promise<void> {
    const { name, line, store } = this.#stage.process.random.pick(this.all);
    this.#stage.note(`${name} takes a backup`);
    await line.process.run(() => store.flush());
    this.#backup = this.#stage.connect().process.run(async () => {
      const chunks: Uint8Array[] = [];
      for await (const chunk of store.backup()) chunks.push(chunk);
      return chunks;
    });
  }

  /** Ends the process at once. */
  stop({ line }: Member): void {
    line.cut(false);
    line.process.isDead = true;
  }

  /** Call after the loss of all members. */
  comeBack(way: Way): Promise<void> {
    this.#isRetentionHeld = way === 'restart';
    return way === 'restart' ? this.restart() : this.#restore(way === 'restore' ? {} : undefined);
  }

  async openWindow(): Promise<void> {
    const { line, store } = this.first;
    await line.process.run(() => store.recovery.open());
  }

  /**
   * Call when all devices are back. It closes the recovery window, and waits for the purge of each trash with a short
   * retention.
   */
  async resume(): Promise<void> {
    const { line, store, copies } = this.first;
    this.#isRetentionHeld = false;
    for (const purger of this.#purgers) purger.revisitAll();
    await line.process.run(() => store.recovery.close());
    const isPurged = (data: Store | Space): boolean =>
      Object.values(this.#stage.app.versions[0].collections)
        .filter(({ trash }) => trash !== undefined && trash.retentionMs <= RETENTION_MS_MAX)
        .every((definition) => collection(data, definition).trashed.get().length === 0);
    await this.#stage.until(() => line.process.run(() => [...copies.values()].every(isPurged)), 3 * RETENTION_MS_MAX);
  }

  /** Starts the stopped members from their disks. */
  async restart(): Promise<void> {
    const started: Member[] = [];
    for (const [index, { line, disk }] of this.all.entries())
      if (line.process.isDead) started.push(await this.#start(index, disk));
    await this.#untilJoined();
    for (const member of started) await this.#openSpaces(member);
  }

  /** Does what `restoreCluster` does, and then starts the new cluster at the old addresses. */
  async #restore(recovery: RecoveryOptions | undefined): Promise<void> {
    const { key } = this.#stage;
    const { process, environment } = this.#stage.connect();
    const copies = this.#hasSpaces ? 'all' : undefined;
    const disk = await restoredDisk((await this.#backup) ?? [], process);
    await process.run(async () => {
      const store = await openIn(environment, { key, alone: true, storage: disk.open(process) });
      await takeOver(store, { copies, recovery });
      await store.close();
    });
    this.all.length = 0;
    await this.#form(disk);
  }
}
