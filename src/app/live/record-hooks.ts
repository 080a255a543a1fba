/**
 * Connects a view to the records of a store. Where the store is open, the engine announces each change. A follower tab
 * has no engine that writes, so its mirror announces each stored key that is about to change.
 */
import { Reader } from '../../../crdts/encoding/bytes.ts';
import type { Engine } from '../../../crdts/engine/engine.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import type { KeyHook } from '../../api/store/space/context.ts';

export interface RecordListener {
  /** See `ConsistentView.changing`. */
  readonly changing: (path: Path, isPrefix?: boolean) => void;
  /** A mirror is about to apply a frame. */
  readonly loading: () => void;
}

/** A stored key starts with a letter and a shard number. See crdts/engine/key-layout.ts. */
const SPACE_BYTES = 3;
/** The keys of a large counter end in a letter and an actor. See crdts/engine/large-counters.ts. */
const COUNTER_SUFFIX_BYTES = 9;

/** Returns a function that removes the hooks. */
export function hook(engine: Engine, listener: RecordListener): () => void {
  const keys = engine.store as KeyHook;
  engine.changing = listener.changing;
  keys.changing = (key, value) => {
    if (key === '') listener.loading();
    else if (key[0] === 'r') listener.changing(key.slice(SPACE_BYTES));
    else if (key[0] === 'n') listener.changing(key.slice(SPACE_BYTES, -COUNTER_SUFFIX_BYTES));
    // A pending removal hides all records under its prefix. See src/core/replica/data/pending-removals.ts.
    else if (key[0] === 'p' && value !== undefined) listener.changing(new Reader(value).byteStringBlob(), true);
  };
  return () => {
    engine.changing = keys.changing = undefined;
  };
}
