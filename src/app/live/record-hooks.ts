/**
 * Connects a view to the records of a store. Where the store is open, the engine announces each change. A follower tab
 * has no engine that writes, so its mirror announces each stored key that is about to change.
 *
 * source.ts explains the *mirror* and its *frames*, and consistent-view.ts the *view*.
 */
import { Reader } from '../../../crdts/encoding/bytes.ts';
import type { Engine } from '../../../crdts/engine/engine.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import type { KeyHook } from '../../api/store/space/context.ts';
import {
  isCounterKey,
  isRecordKey,
  isRemovalKey,
  pathOfCounterKey,
  pathOfRecordKey,
} from '../../../crdts/engine/key-layout.ts';

export interface RecordListener {
  /** See `ConsistentView.changing`. */
  readonly changing: (path: Path, isPrefix?: boolean) => void;
  /** A mirror is about to apply a frame. */
  readonly loading: () => void;
}

/** Returns a function that removes the hooks. */
export function hook(engine: Engine, listener: RecordListener): () => void {
  const keys = engine.store as KeyHook;
  engine.changing = listener.changing;
  keys.changing = (key, value) => {
    if (key === '') listener.loading();
    else if (isRecordKey(key)) listener.changing(pathOfRecordKey(key));
    else if (isCounterKey(key)) listener.changing(pathOfCounterKey(key));
    // A pending removal hides all records under its prefix. See src/core/replica/data/pending-removals.ts.
    else if (isRemovalKey(key) && value !== undefined) listener.changing(new Reader(value).byteStringBlob(), true);
  };
  return () => {
    engine.changing = keys.changing = undefined;
  };
}
