/** Reads what `hearsay/live` shows of a store. */
import { Handles } from '../../../crdts/handles/handles.ts';
import type { Store } from '../../../src/index.ts';
import { sourceOf } from '../../../src/app/live/source.ts';

/** Handles that read the view of a store. */
export function viewOf(store: Store): Handles<void> {
  const source = sourceOf(store);
  return new Handles<void>({
    entries: (path) => source.entries(path),
    scan: (start, end, reverse) => source.scan(start, end, reverse),
    nowMs: Date.now,
    write: () => {},
  });
}

/** Records what `read` returns after each step that has changed paths. */
export function stepsOf<Seen>(store: Store, read: (view: Handles<void>) => Seen): Seen[] {
  const seen: Seen[] = [];
  const view = viewOf(store);
  sourceOf(store).onStep((paths) => void (paths?.length !== 0 && seen.push(read(view))));
  return seen;
}
