/**
 * Tells the subscribers of a space of its changes (src/api/access/contract.ts). There is one for each copy of hearsay that
 * has live values in the space, so mostly one.
 *
 * Where the store is open, the engine announces each record that is about to change. A follower tab has no engine that
 * writes, so its mirror announces each stored key.
 */
import { Reader } from '../../../../crdts/encoding/bytes.ts';
import { type Path, keyPrefixOf } from '../../../../crdts/encoding/path.ts';
import type { Edit, Engine } from '../../../../crdts/engine/engine.ts';
import {
  isCounterKey,
  isRecordKey,
  isRemovalKey,
  pathOfCounterKey,
  pathOfRecordKey,
} from '../../../../crdts/engine/key-layout.ts';
import type { Write } from '../../../runtime/node/write.ts';
import type { Subscriber } from '../../access/contract.ts';
import type { KeyHook, Observer, SpaceContext } from './context.ts';
import { isMarkPath } from '../../../../crdts/deletes/mark-path.ts';

export class Subscribers implements Observer {
  readonly #context: SpaceContext;
  readonly #all: Subscriber[] = [];
  /** Its storage is replaced when the store moves or a mirror is reloaded. */
  #hooked: Engine | undefined;

  constructor(context: SpaceContext) {
    this.#context = context;
  }

  add(subscriber: Subscriber): void {
    if (this.#all.push(subscriber) === 1) this.#hook(this.#context.observed?.engine);
  }

  aroundWrite(what: readonly Edit[] | Path | null, run: () => Write): Write {
    const steps: (() => void)[] = [];
    const from = (at: number): Write => this.#all[at]!.aroundWrite(what, at === 0 ? run : () => from(at - 1), steps);
    try {
      return from(this.#all.length - 1);
    } finally {
      for (const step of steps) step();
    }
  }

  pathsChanged(paths: readonly Path[] | null): void {
    const engine = this.#context.observed?.engine;
    const isReplaced = this.#hooked?.store !== engine?.store;
    if (isReplaced) this.#hook(engine);
    for (const each of this.#all) each.pathsChanged(paths, isReplaced);
  }

  withdrawn(edits: readonly Edit[]): void {
    for (const each of this.#all) each.withdrawn(edits);
  }

  moved(): void {
    for (const each of this.#all) each.moved();
  }

  destroyed(): void {
    this.#hook(undefined);
    for (const each of this.#all) each.destroyed();
  }

  #hook(engine: Engine | undefined): void {
    if (this.#hooked !== undefined) this.#hooked.changing = (this.#hooked.store as KeyHook).changing = undefined;
    this.#hooked = engine;
    if (engine === undefined) return;
    engine.changing = this.#recordChanging;
    (engine.store as KeyHook).changing = this.#keyChanging;
  }

  readonly #recordChanging = (path: Path, isPrefix?: boolean): void => {
    for (const each of this.#all) each.changing(path, isPrefix);
  };

  /** A mark covers other records of its key, and the change of a reference may void it. */
  #mirrorChanging(path: Path): void {
    const key = keyPrefixOf(path);
    const isMarked = isMarkPath(path) || this.#context.observed?.engine.marks.has(path) === true;
    this.#recordChanging(isMarked ? key : path, isMarked);
    if (isMarked) this.#recordChanging(path);
  }

  readonly #keyChanging: KeyHook['changing'] = (key, value) => {
    if (key === '') for (const each of this.#all) each.loading();
    else if (isRecordKey(key)) this.#mirrorChanging(pathOfRecordKey(key));
    else if (isCounterKey(key)) this.#recordChanging(pathOfCounterKey(key));
    // A pending removal hides all records under its prefix. See src/core/replica/data/pending-removals.ts.
    else if (isRemovalKey(key) && value !== undefined) this.#recordChanging(new Reader(value).byteStringBlob(), true);
  };
}
