/**
 * Shares the *awareness* of a Yjs document (Yjs's term for the cursors and names of its editors) through `Presence`
 * (presence.ts).
 *
 * Only `Presence` decides when a client is gone. Yjs's own rule, which drops a client after 30 s without an update, is
 * disabled. It would drop hidden tabs, because their timers run only once a minute.
 */
import { applyAwarenessUpdate, Awareness, encodeAwarenessUpdate, removeAwarenessStates } from 'y-protocols/awareness';
import type * as Y from 'yjs';
import { callListener } from '../../platform/system/listeners.ts';
import { type Others, Presence, type PresenceStore } from './presence.ts';

/** One client's state, as an update of y-protocols. */
interface Cursor {
  readonly client: number;
  readonly update: Uint8Array;
}

/** The topic and the field names of `Cursor` are sent to editors of other releases, so they must not change. */
const TOPIC = 'y';

export class Cursors {
  readonly awareness: Awareness;
  readonly #store: PresenceStore;
  readonly #key: string;
  /** null while disconnected. */
  #presence: Presence<Cursor> | null = null;
  #others: Others<Cursor> = new Map();

  constructor(store: PresenceStore, key: string, doc: Y.Doc) {
    this.#store = store;
    this.#key = key;
    this.awareness = new Awareness(doc);
    this.awareness.on('update', this.#onUpdate);
  }

  readonly #onUpdate = (_: unknown, origin: unknown): void => {
    if (origin !== this) this.#publish();
  };

  connect(): void {
    if (this.#presence !== null) return;
    this.#presence = new Presence<Cursor>(this.#store, this.#key, TOPIC);
    this.#presence.subscribe((others) => this.#receive(others));
    this.#publish();
  }

  disconnect(): void {
    this.#presence?.close();
    this.#presence = null;
    this.#receive(new Map());
  }

  #publish(): void {
    const client = this.awareness.clientID;
    if (this.awareness.getLocalState() === null) this.#presence?.clear();
    else this.#presence?.set({ client, update: encodeAwarenessUpdate(this.awareness, [client]) });
  }

  #receive(others: Others<Cursor>): void {
    const before = this.#others;
    this.#others = others;
    for (const [id, cursor] of others) if (before.get(id) !== cursor) this.#apply(cursor, !before.has(id));
    const present = new Set([this.awareness.clientID, ...Array.from(others.values(), (cursor) => cursor?.client)]);
    const gone = Array.from(before.values(), (cursor) => cursor?.client).filter((client) => !present.has(client));
    if (gone.length > 0) callListener('awareness', () => removeAwarenessStates(this.awareness, gone, this));
    for (const client of gone) this.awareness.meta.delete(client);
  }

  #apply(cursor: Cursor, isNew: boolean): void {
    const { meta, clientID } = this.awareness;
    try {
      const { client, update } = cursor;
      // Another provider on the same Y.Doc.
      if (client === clientID) return;
      // A client that returns may repeat its last update, or count from zero. Either would be ignored as old.
      if (isNew) meta.delete(client);
      applyAwarenessUpdate(this.awareness, update, this);
      const clock = meta.get(client)?.clock;
      if (clock === undefined) return;
      meta.set(client, {
        clock,
        get lastUpdated(): number {
          return Date.now();
        },
      });
    } catch (error) {
      console.error('hearsay: could not apply an awareness update:', error);
    }
  }

  end(): void {
    this.awareness.off('update', this.#onUpdate);
    this.disconnect();
    callListener('awareness', () => this.awareness.destroy());
    // `destroy` does not reach this step if a listener throws.
    clearInterval(this.awareness._checkInterval);
  }
}
