/**
 * A live value may have a second form for the screen, its *view*. The bindings of all frameworks show the view, and any other
 * reader gets the value itself. The view of a query keeps a row that the user is typing in (collections/queries/edited-rows.ts).
 */
import type { Live } from './live.ts';

const makers = new WeakMap<object, () => Live<unknown>>();
/** Live values are cached weakly, so a view must keep its value alive. */
const origins = new WeakMap<object, object>();

/** Returns `live`. `create` is called once, when its view is first asked for. */
export function withView<Kind extends Live<unknown>>(live: Kind, create: () => Kind): Kind {
  let view: Kind | undefined;
  makers.set(live, () => {
    origins.set((view ??= create()), live);
    return view;
  });
  return live;
}

/** Returns `live` itself if it has no view. */
export const viewOf = <Kind extends Live<unknown>>(live: Kind): Kind => (makers.get(live)?.() as Kind) ?? live;
