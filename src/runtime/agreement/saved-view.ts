/**
 * Stores a member's view of the agreement table, so that it is in backups and can be read after a restart without peers.
 *
 *     v → CRC-32, number of rows, the state machine's head
 *     v kind name NUL job → CRC-32, the row
 *
 * Changes are collected and saved a few times a second, so a step adds no commit to the store. A local read first saves
 * what is collected and waits for the commit. A restart therefore never shows a reader an older view than before.
 *
 * A *row* is an agreed key, a lease or a job. The *head* is the rest of the view, as src/core/agreement/view.ts encodes
 * it. Backups hold these keys and values as they are (agreement-view.ts), so later releases must still read them.
 */
import { crc32 } from 'node:zlib';
import { Reader, refuseUnless, Writer } from '../../../crdts/encoding/bytes.ts';
import type { Key, OrderedStore } from '../../../crdts/ordered/store.ts';
import type { SavedView } from '../../core/agreement/contract.ts';
import { keyOf } from '../../core/agreement/table-rows.ts';
import { isAscii } from '../../core/protocol/agreement-check.ts';
import { readRow, writeRow } from '../../core/protocol/agreement-codec.ts';
import type { AgreedRow, RowChange, RowId } from '../../core/protocol/agreement.ts';
import { idle, type Timer } from '../../platform/system/timers.ts';
import type { Node } from '../node/node.ts';
import { VIEW_END, VIEW_KEY } from './view-keys.ts';

const SAVE_DELAY_MS = 250;

/** Returns null if there is no view. Throws `Malformed` if it is corrupt or incomplete, or the storage's error. */
export function readView(store: OrderedStore): { readonly head: Uint8Array; readonly rows: AgreedRow[] } | null {
  let head: Reader | undefined;
  const rows: AgreedRow[] = [];
  for (const [key, value] of store.range(VIEW_KEY, VIEW_END)) {
    const bytes = Buffer.from(value);
    refuseUnless(bytes.length > 4 && bytes.readUInt32BE(0) === crc32(bytes.subarray(4)), 'a saved view');
    if (key === VIEW_KEY) head = new Reader(new Uint8Array(bytes), 4);
    else rows.push(readRow(new Reader(new Uint8Array(bytes), 4)));
  }
  if (head === undefined && rows.length === 0) return null;
  refuseUnless(head?.varint() === rows.length, 'a saved view');
  return { head: (head as Reader).blobCopy(), rows };
}

export class ViewSaver {
  readonly #node: Node;
  readonly #store: OrderedStore;
  /** The stored rows, or null if the stored view is unusable and the next save must remove it. */
  #rowCount: number | null = 0;
  /** What is not saved yet. The head is null if there is nothing. */
  #head: Uint8Array | null = null;
  readonly #changes = new Map<string, RowChange>();
  #timer: Timer | undefined;
  #saved: Promise<void> | undefined;

  constructor(node: Node, store: OrderedStore) {
    this.#node = node;
    this.#store = store;
  }

  /** Throws like `readView`. */
  load(): SavedView | null {
    const view = readView(this.#store);
    this.#rowCount = view?.rows.length ?? 0;
    return view;
  }

  /** Starts again from an empty view. */
  discard(): void {
    this.#rowCount = null;
  }

  add(head: Uint8Array, changes: readonly RowChange[]): void {
    this.#head = head;
    for (const change of changes) this.#changes.set(keyOf(change), change);
    this.#timer ??= idle(setTimeout(() => this.save(), SAVE_DELAY_MS));
  }

  /** Resolves when everything that was added is durable. Rejects if the store has failed. */
  async durable(): Promise<void> {
    this.save();
    await this.#saved;
  }

  /** Adds what was collected to the store's open commit. */
  save(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    const head = this.#head;
    if (head === null) return;
    this.#head = null;
    this.#node.keepAll(() => (this.#rowCount = writeView(this.#store, this.#rowCount, head, this.#changes.values())));
    this.#changes.clear();
    this.#saved = this.#node.flush();
    // The store reports its own failure.
    this.#saved.catch(() => {});
  }
}

/** Applies changes to a stored view of `rowCount` rows, or with null replaces it. Returns the new number of rows. */
export function writeView(
  store: OrderedStore,
  rowCount: number | null,
  head: Uint8Array,
  changes: Iterable<RowChange>,
): number {
  if (rowCount === null) for (const [key] of [...store.range(VIEW_KEY, VIEW_END)]) store.delete(key);
  let count = rowCount ?? 0;
  for (const change of changes) {
    const { row } = change;
    const key = storedKeyOf(change);
    count += Number(row !== null) - Number(store.get(key) !== undefined);
    if (row === null) store.delete(key);
    else {
      writeRow(begin(), row);
      store.put(key, checksummed());
    }
  }
  begin().varint(count);
  writer.blob(head);
  store.put(VIEW_KEY, checksummed());
  return count;
}

const writer = new Writer();

function storedKeyOf(id: RowId): Key {
  const key = keyOf(id);
  return VIEW_KEY + (isAscii(key) ? key : Buffer.from(key).toString('latin1'));
}

/** Starts a value, with room for its checksum. */
function begin(): Writer {
  writer.reset().byteString('\0\0\0\0');
  return writer;
}

function checksummed(): Uint8Array {
  const bytes = writer.finish();
  const checksum = crc32(bytes.subarray(4));
  for (let i = 0; i < 4; i++) bytes[i] = checksum >>> (24 - 8 * i);
  return bytes;
}
