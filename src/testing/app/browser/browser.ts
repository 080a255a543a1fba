/**
 * A simulated browser, whose tabs run the real code of src/browser. Each tab is a process with its own globals
 * (globals.ts). The browser outlasts its users, who sign in and out.
 *
 * Known limit: tabs are always visible, and are never frozen or told that they will close. So no story meets F33, F34,
 * F35, F43 or F44 (docs/reference/KNOWN-FAULTS.md).
 */
import type { Engine } from '../../../../crdts/engine/engine.ts';
import type { Platform } from '../../../api/store/platform.ts';
import type { Store } from '../../../api/store/store.ts';
import type { Upload } from '../../../app/files/outbox.ts';
import { databaseNameOf } from '../../../app/files/page-database.ts';
import { openOn, PAGE } from '../../../browser/open.ts';
import { nameInSpace } from '../../../browser/spaces/space-names.ts';
import type { ForwardedWrite, ToLeader } from '../../../browser/tabs/tabs.ts';
import type { OpenOptions } from '../../../runtime/options/options.ts';
import type { Line } from '../network.ts';
import type { Process } from '../scheduler.ts';
import { Databases } from './indexeddb.ts';
import { Locks } from './locks.ts';
import { socketClassOf } from './socket.ts';
import { StoredLog } from './stored-log.ts';
import { KEY_RANGES } from './table.ts';

/** A page loads these on demand. Reading their files during a run would take real time. */
export const preloadPage = (): Promise<unknown> =>
  Promise.all([
    import('../../../browser/sign-in/seal.ts'),
    import('../../../browser/spaces/space.ts'),
    import('../../../browser/store/agreement.ts'),
    import('../../../browser/spaces/spaces.ts'),
    import('../../../browser/spaces/outbox-upload.ts'),
  ]);

/**
 * Watches the writes that followers send to the leader of one space. `id` names the tab and the forwarded write's
 * number.
 */
export interface ForwardedWriteWatcher {
  sent(id: string, forwarded: ForwardedWrite, tab: Process): void;
  /** Must call `deliver`. `engines` are those that the leader has opened, in any space. */
  arrives(id: string, leader: Process, engines: readonly Engine[], deliver: () => void): void;
}

interface Channel {
  readonly name: string;
  readonly process: Process;
  onmessage: ((event: { readonly data: unknown }) => void) | undefined;
}

const STORE = 'device';
/** The time that a message needs to reach a tab. A busy tab lags behind its leader. */
const LAGS_MS = [1, 1, 3, 25];

const nameOf = (space: string | undefined): string => (space === undefined ? STORE : nameInSpace(STORE, space));
/** The name that the real code gives to the database and the lock of a space. It must match src/browser. */
const storedName = (space: string | undefined): string => `hearsay: ${nameOf(space)}`;

export class Browser {
  readonly databases = new Databases();
  /** Called before a tab gets a message. If that ends either tab, the message is lost. */
  onMessage: ((from: Process, to: Process) => void) | undefined;
  readonly #locks = new Locks();
  readonly #channels = new Set<Channel>();
  readonly #watchers = new Map<string, ForwardedWriteWatcher>();
  readonly #tabs = new Map<Process, { readonly lagMs: number; readonly engines: Engine[] }>();
  readonly #logs = new WeakMap<object, StoredLog>();
  readonly #localStorage: Record<string, string> = Object.create({
    getItem: (key: string) => this.#localStorage[key] ?? null,
    setItem: (key: string, text: string) => (this.#localStorage[key] = text),
    removeItem: (key: string) => delete this.#localStorage[key],
  });

  /** Opens the store in a new tab. */
  open(process: Process, line: Line, options: OpenOptions): Promise<Store> {
    const engines: Engine[] = [];
    this.#tabs.set(process, { lagMs: process.random.pick(LAGS_MS), engines });
    process.globals = {
      indexedDB: this.databases.factoryOf(process),
      IDBKeyRange: KEY_RANGES,
      navigator: { locks: this.#locks.managerOf(process) },
      localStorage: this.#localStorage,
      BroadcastChannel: this.#channelClassOf(process),
      WebSocket: socketClassOf(line, process),
    };
    const makeRole: Platform['makeRole'] = (parts) => {
      engines.push(parts.core.engine);
      return PAGE.makeRole(parts);
    };
    return openOn({ ...PAGE, makeRole }, { ...options, name: STORE });
  }

  /** Call when a tab has died. */
  release(process: Process): void {
    for (const channel of this.#channels) if (channel.process === process) this.#channels.delete(channel);
    this.#tabs.delete(process);
    this.databases.release(process);
    this.#locks.release(process);
  }

  leaderOf(space: string | undefined): Process | undefined {
    return this.#locks.holderOf(storedName(space));
  }

  watch(space: string | undefined, watcher: ForwardedWriteWatcher): void {
    this.#watchers.set(`${storedName(space)} (leader)`, watcher);
  }

  /** What is durable of a space. Undefined if it is not in this browser. */
  stored(space: string | undefined): StoredLog | undefined {
    const database = this.databases.byName.get(storedName(space));
    if (database !== undefined && !this.#logs.has(database)) this.#logs.set(database, new StoredLog(database));
    return database && this.#logs.get(database);
  }

  /** The files in a space's outbox that no member has. */
  waitingFiles(space: string | undefined): Upload[] {
    const rows = this.databases.byName.get(databaseNameOf(nameOf(space)))?.tables.get('uploads')?.rows ?? [];
    return rows.map(([, upload]) => upload as Upload).filter(({ state }) => state === 'waiting');
  }

  #channelClassOf(process: Process): unknown {
    const [channels, post] = [this.#channels, this.#post.bind(this)];
    return class implements Channel {
      readonly name: string;
      readonly process = process;
      onmessage: Channel['onmessage'];

      constructor(name: string) {
        this.name = name;
        channels.add(this);
      }

      postMessage(message: unknown): void {
        if (process.isDead) return;
        if (!channels.has(this)) throw new DOMException('The channel is closed.', 'InvalidStateError');
        post(this, message as ToLeader);
      }

      close(): void {
        channels.delete(this);
      }
    };
  }

  #post(from: Channel, message: ToLeader): void {
    const watcher = this.#watchers.get(from.name);
    if (watcher !== undefined && message.type === 'orders')
      for (const forwarded of message.orders) watcher.sent(message.tab + forwarded.number, forwarded, from.process);
    for (const to of this.#channels) {
      if (to === from || to.name !== from.name || to.onmessage === undefined) continue;
      const data = structuredClone(message);
      to.process.after(this.#tabs.get(to.process)?.lagMs ?? 0, () => this.#deliver(from, to, data));
    }
  }

  #deliver(from: Channel, to: Channel, data: ToLeader): void {
    this.onMessage?.(from.process, to.process);
    if (from.process.isDead || !this.#channels.has(to)) return;
    const watcher = this.#watchers.get(to.name);
    if (watcher === undefined || data.type !== 'orders') return to.onmessage?.({ data });
    // One by one, so that the watcher sees the effect of each.
    for (const forwarded of data.orders)
      watcher.arrives(data.tab + forwarded.number, to.process, this.#tabs.get(to.process)?.engines ?? [], () =>
        to.onmessage?.({ data: { ...data, orders: [forwarded] } }),
      );
  }
}
