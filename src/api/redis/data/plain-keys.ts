/**
 * Knows without a read that a key is *plain*: it has no record besides its register and its deadline. Most keys of a cache are, and so
 * is every new key. Otherwise each `SET`, and each `GET` that finds nothing, would read the key's range to look for other types.
 *
 * Two Bloom filters hold the keys that have had another record, and those that have had a deadline. Every change of the space marks
 * its key, whoever has made it. A *survey* marks what was stored before. It reads the keys in order, a few with each command that
 * could have used the answer.
 *
 * Invariant: a key that the survey has passed has no record without the mark for it. A needless mark costs only a read. So a space
 * with millions of keys of other types gains nothing.
 */
import { isDeadlinePath } from '../../../../crdts/deadlines/deadline-path.ts';
import {
  endOfName,
  endOfPrefix,
  keyPrefixOf,
  keyRange,
  type Path,
  TYPE_BYTES,
} from '../../../../crdts/encoding/path.ts';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { isCounterPath } from '../../../../crdts/engine/large-counters.ts';
import type { SpaceCopy } from '../contract.ts';

/** Each filter takes 128 KiB. With 100,000 marks, it is wrong about one key in eleven. */
const HASH_BITS = 20;
/** A deleted key keeps its mark. So after this many new marks of other types, all are cleared and the survey begins again. */
const NEW_MARKS_MAX = 2 ** HASH_BITS / 4;
/** The records and KiB that a step of the survey reads. That costs about as much as three range reads. */
const STEP_WORK = 32;

const KEYS = keyRange('');

type Copy = Pick<SpaceCopy, 'storedRows' | 'onChange'>;

export class PlainKeys {
  readonly #copy: Copy;
  #others = new KeyFilter();
  #deadlines = new KeyFilter();
  /** The survey has read all paths before this one. */
  #surveyedTo = KEYS.start;
  #isStepDue = false;
  #hasFailed = false;
  #newMarkCount = 0;

  constructor(copy: Copy) {
    this.#copy = copy;
    copy.onChange((path) => {
      if (isOfKey(path) && this.#mark(path)) this.#newMarkCount++;
    });
  }

  /** `key` is the prefix of a key. False means that it is not known. */
  isPlain(key: Path): boolean {
    if (this.#others.has(key)) return false;
    const isSurveyed = this.#isSurveyed(key);
    this.#isStepDue ||= !isSurveyed;
    return isSurveyed;
  }

  /** True if it is known that there is no record at this path of a key. */
  lacks(path: Path): boolean {
    if (isRegisterPath(path) || this.#others.has(path) || !this.#isSurveyed(path)) return false;
    return !isDeadlinePath(path) || !this.#deadlines.has(path);
  }

  #isSurveyed(path: Path): boolean {
    if (!isOfKey(path)) return false;
    return this.#surveyedTo === KEYS.end || endOfPrefix(keyPrefixOf(path)) <= this.#surveyedTo;
  }

  /** Returns true if this adds a mark of another type. */
  #mark(path: Path): boolean {
    if (isRegisterPath(path)) return false;
    if (!isDeadlinePath(path)) return this.#others.add(path);
    this.#deadlines.add(path);
    return false;
  }

  /** Call once before each transaction. */
  refresh(): void {
    if (this.#newMarkCount > NEW_MARKS_MAX) {
      this.#others = new KeyFilter();
      this.#deadlines = new KeyFilter();
      this.#surveyedTo = KEYS.start;
      this.#newMarkCount = 0;
    }
    if (!this.#isStepDue || this.#hasFailed) return;
    this.#isStepDue = false;
    try {
      this.#surveyedTo = this.#step();
    } catch (error) {
      // The command at hand needs none of these records. One that does will get the error from its own read.
      this.#hasFailed = true;
      if (!(error instanceof HearsayError)) throw error;
    }
  }

  /** Returns where the next step begins. A corrupt record is marked like any other. */
  #step(): Path {
    let work = 0;
    for (const [path, record] of this.#copy.storedRows(this.#surveyedTo, KEYS.end)) {
      this.#mark(path);
      // The dots of a large counter are read only when they are asked for.
      work += isCounterPath(path) ? 1 : 1 + (record?.entries[0]?.body.length ?? 0) / 1_024;
      // Nothing more needs to be known about a key with this mark, and it may have millions of records.
      if (work >= STEP_WORK) return this.#others.has(path) ? endOfPrefix(keyPrefixOf(path)) : `${path}\0`;
    }
    return KEYS.end;
  }
}

const isOfKey = (path: Path): boolean => path[0] === KEYS.start;

const isRegisterPath = (path: Path): boolean =>
  path[path.length - 1] === TYPE_BYTES.register && endOfName(path, 0) === path.length - 1;

/** A Bloom filter of keys, with one hash. Any path of a key stands for the key. */
class KeyFilter {
  readonly #words = new Int32Array(2 ** HASH_BITS / 32);

  has(path: Path): boolean {
    const bit = bitOf(path);
    return (this.#words[bit >>> 5]! & (1 << (bit & 31))) !== 0;
  }

  /** Returns false if the filter already seemed to have the key. */
  add(path: Path): boolean {
    const bit = bitOf(path);
    const before = this.#words[bit >>> 5]!;
    return (this.#words[bit >>> 5] = before | (1 << (bit & 31))) !== before;
  }
}

/** FNV-1a of the key's name, with a final mix. */
function bitOf(path: Path): number {
  let hash = 0x811c9dc5;
  for (let at = 0, end = endOfName(path, 0); at < end; at++) hash = Math.imul(hash ^ path.charCodeAt(at), 0x01000193);
  return Math.imul(hash ^ (hash >>> 15), 0x2c1b3c6d) >>> (32 - HASH_BITS);
}
