/**
 * The collections that a page uses, in each of its open spaces. The notice (src/app/notice) describes unsaved work with them, so an app
 * need not pass its schema. Outside a page nothing is kept.
 */
import type { Hub } from '../live/hub.ts';
import type { Definition } from './schema/definition.ts';

const byHub = new Map<Hub, Map<string, Definition>>();
const listeners = new Set<() => void>();

/** By name. A later definition, as after a hot reload, replaces an earlier one. */
export const collectionsInUse: ReadonlyMap<Hub, ReadonlyMap<string, Definition>> = byHub;

/** Calls `listener` in a microtask after `collectionsInUse` has changed. Returns a function that stops it. */
export function onCollectionsInUse(listener: () => void): () => void {
  listeners.add(listener);
  return () => void listeners.delete(listener);
}

export function noteInUse(hub: Hub, definition: Definition): void {
  if (typeof document === 'undefined' || hub.source.isClosed) return;
  if (!byHub.has(hub)) hub.source.store.on('closing', () => (byHub.delete(hub), notify()));
  byHub.set(hub, (byHub.get(hub) ?? new Map<string, Definition>()).set(definition.name, definition));
  notify();
}

/** A collection may be first used during a render, in which no state may change. */
const notify = (): void => queueMicrotask(() => listeners.forEach((listener) => listener()));
