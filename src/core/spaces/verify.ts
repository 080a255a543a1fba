/**
 * Verifies the spaces in a snapshot: every copy as src/core/inspect/verify.ts does, each row against its copy and its second
 * entry, the sums of the slots, and all checksums. It loads no space, and keeps one number per copy in memory.
 *
 * The kinds of findings, such as `copy-orphaned`, are public (docs/reference/CLI.md). keys.ts lists the stored keys,
 * including those under 'P'.
 */
import { Engine } from '../../../crdts/engine/engine.ts';
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { Key } from '../../../crdts/ordered/store.ts';
import type { VerifyProgress } from '../inspect/reports.ts';
import { type Finding, FINDINGS_MAX, type Verified, verify, type Wrong } from '../inspect/verify.ts';
import { SLOTS } from '../protocol/spaces.ts';
import { checkedBytes, readChecked } from './checked.ts';
import { nameOfCopy, readSlotSum } from './directory.ts';
import {
  CREATED,
  DUE,
  endOf,
  ERASING,
  keyOfName,
  keyOfNumber,
  keyOfSlot,
  LISTS,
  prefixOfCopy,
  ROWS,
  SETTINGS,
  SLOT_BYTES,
  SLOT_ROWS,
  SLOT_SUMS,
} from './keys.ts';
import { keyOfRow, keyOfSlotRow, readableName, type Row } from './rows.ts';
import type { StoredSpaces } from './stored.ts';
import { rowOfStored } from './stored-row.ts';

/** Directory entries per step. */
const STEP = 200;

/** Adds the spaces to what was found in the default space. The fingerprints stay those of the default space. */
export function verifySpaces(spaces: StoredSpaces, before: Verified): Generator<VerifyProgress, Verified> {
  return new SpacesVerification(spaces, before).run();
}

class SpacesVerification {
  readonly #spaces: StoredSpaces;
  readonly #total: { -readonly [Field in keyof Verified]: Verified[Field] };
  readonly #findings: Finding[];
  readonly #counts: Partial<Record<Wrong, number>>;
  readonly #copies = new Set<number>();
  readonly #sums = new BigUint64Array(SLOTS);
  readonly #rowCounts = new Uint32Array(SLOTS);
  #entries = 0;

  constructor(spaces: StoredSpaces, before: Verified) {
    this.#spaces = spaces;
    this.#findings = [...before.findings];
    this.#counts = { ...before.counts };
    this.#total = { ...before, findings: this.#findings, counts: this.#counts };
  }

  *run(): Generator<VerifyProgress, Verified> {
    try {
      yield* this.#checkEntries(ROWS);
      yield* this.#checkEntries('P');
      for (const row of this.#spaces.rows.all()) yield* this.#checkRow(row);
      this.#checkSums();
      yield* this.#findOrphans();
    } catch (error) {
      if (!(error instanceof HearsayError) || error.code !== 'PageDamaged') throw error;
      this.#found('file-unreadable', {});
    }
    return { ...this.#total, spaces: this.#copies.size };
  }

  #found(what: Wrong, where: Pick<Finding, 'space' | 'storageKey'>): void {
    this.#counts[what] = (this.#counts[what] ?? 0) + 1;
    if (this.#findings.length < FINDINGS_MAX) this.#findings.push({ what, path: null, ...where });
  }

  #progress(records = 0): VerifyProgress {
    const findings = Object.values(this.#counts).reduce((sum, count) => sum + count, 0);
    return { phase: 'records', records: this.#total.records + records, entries: this.#entries, findings };
  }

  /** Finds corrupt entries, and rows that have an entry only under their slot. */
  *#checkEntries(letter: Key): Generator<VerifyProgress> {
    const { store } = this.#spaces;
    for (const [key, value] of store.range(letter, endOf(letter))) {
      if (++this.#entries % STEP === 0) yield this.#progress();
      if (key.startsWith(CREATED)) continue;
      const isSlotRow = key.startsWith(SLOT_ROWS);
      const nameAt = isSlotRow ? SLOT_ROWS.length + SLOT_BYTES : letter === ROWS ? ROWS.length : null;
      const space = nameAt === null ? undefined : readableName(key.slice(nameAt));
      const what = key.startsWith(LISTS) || key === SETTINGS ? 'holders-corrupt' : 'directory-corrupt';
      if (checkedBytes(key, value) === null) this.#found(what, { storageKey: key, space });
      else if (isSlotRow && space !== undefined && store.get(keyOfRow(space)) === undefined)
        this.#found(what, { storageKey: keyOfRow(space), space });
    }
  }

  *#checkRow(row: Row): Generator<VerifyProgress> {
    const { store, rows, slotOf } = this.#spaces;
    const { name: space, copy, digest, dueMs } = row;
    const slot = slotOf(space);
    (this.#sums[slot] as bigint) ^= digest;
    (this.#rowCounts[slot] as number)++;
    const [twinKey, dueKey] = [keyOfSlotRow(slot, space), DUE + keyOfNumber(dueMs) + keyOfName(space)];
    // A corrupt entry has been reported already.
    const counterpart = rows.bySlot(space, slot) ?? row;
    if (store.get(twinKey) === undefined || counterpart.digest !== digest || counterpart.copy !== copy)
      this.#found('directory-corrupt', { storageKey: twinKey, space });
    if (dueMs !== 0 && store.get(dueKey) === undefined) this.#found('directory-corrupt', { storageKey: dueKey, space });
    if (!row.isDeleted) {
      this.#copies.add(copy);
      if (nameOfCopy(store, copy) !== space) this.#found('directory-corrupt', { storageKey: keyOfRow(space), space });
      yield* this.#checkCopy(row);
    }
    yield this.#progress();
  }

  *#checkCopy({ name: space, copy, digest }: Row): Generator<VerifyProgress> {
    const { hash } = this.#spaces;
    const store = this.#spaces.copy(copy);
    try {
      const engine = new Engine(store);
      const work = verify(store, engine, hash);
      let step = work.next();
      for (; step.done !== true; step = work.next()) yield this.#progress(step.value.records);
      this.#add(space, step.value);
      if (rowOfStored(space, copy, engine, hash).digest !== digest) this.#found('digest-differs', { space });
    } catch (error) {
      if (!(error instanceof HearsayError) || !['Malformed', 'RecordDamaged'].includes(error.code)) throw error;
      this.#found('copy-unreadable', { space });
    }
  }

  #add(space: string, verified: Verified): void {
    for (const field of ['records', 'dots', 'ghosts', 'bytes'] as const) this.#total[field] += verified[field];
    for (const [what, count] of Object.entries(verified.counts) as [Wrong, number][])
      this.#counts[what] = (this.#counts[what] ?? 0) + count;
    const listed = verified.findings.slice(0, FINDINGS_MAX - this.#findings.length);
    this.#findings.push(...listed.map((finding) => ({ ...finding, space })));
  }

  #checkSums(): void {
    for (let slot = 0; slot < SLOTS; slot++) {
      const key = SLOT_SUMS + keyOfSlot(slot);
      const value = this.#spaces.store.get(key);
      const stored = value === undefined ? { sum: 0n, count: 0 } : readChecked(key, value, readSlotSum);
      if (stored !== undefined && (stored.sum !== this.#sums[slot] || stored.count !== this.#rowCounts[slot]))
        this.#found('directory-corrupt', { storageKey: key });
    }
  }

  *#findOrphans(): Generator<VerifyProgress> {
    const { store } = this.#spaces;
    for (const copy of this.#spaces.copyNumbers()) {
      if (++this.#entries % STEP === 0) yield this.#progress();
      if (!this.#copies.has(copy) && store.get(ERASING + keyOfNumber(copy)) === undefined)
        this.#found('copy-orphaned', { storageKey: prefixOfCopy(copy), space: nameOfCopy(store, copy) });
    }
  }
}
