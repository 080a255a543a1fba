/**
 * Reacts when the browser freezes, hides or unloads the page. A tab that cannot run must not stay the leader, and the
 * peers of a lone tab should know that it may disappear without notice.
 */
import type { Node } from '../../runtime/node/node.ts';
import type { Electing } from './election.ts';
import type { Leading } from '../leader/leading.ts';

/** The first two do not bubble, so the listeners capture. */
const EVENTS = ['freeze', 'resume', 'pagehide', 'visibilitychange', 'beforeunload'] as const;

/** `term` returns null unless this tab is the leader. Returns a function that stops listening. */
export function watchPageLifecycle(
  election: Electing,
  term: () => { readonly leading: Leading; readonly node: Node } | null,
): () => void {
  const listener = ({ type }: Event): void => {
    const here = term();
    if (type === 'pagehide' || (type !== 'resume' && globalThis.document?.hidden)) here?.leading.parting();
    // Resign even if this is the only tab, because a tab opened later would wait for it.
    if (type === 'freeze') election.freeze();
    else if (type === 'resume') election.resume();
    else if (here?.leading.hasFollowers === false)
      // Phones kill hidden pages without notice. Firefox sends nothing from a page after `beforeunload`.
      here.node.setAway(type !== 'visibilitychange' || document.hidden);
    // The page may be closed or put in the back/forward cache, so let another tab lead.
    else if (type === 'pagehide' && here !== null) election.yield();
  };
  for (const event of EVENTS) globalThis.addEventListener?.(event, listener, true);
  return () => {
    for (const event of EVENTS) globalThis.removeEventListener?.(event, listener, true);
  };
}
