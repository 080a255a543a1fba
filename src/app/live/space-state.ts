/**
 * Whether the live values of an open space show all of it. `isLoading` alone does not say so: it also ends when there is
 * nothing left to wait for, as on a device that is offline and has never synced the space.
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { Space } from '../../api/store/space/space-api.ts';
import { type Live, LiveValue } from './live.ts';
import { type LiveStatus, liveStatus } from './status.ts';
import { accessOf } from '../../api/access/contract.ts';

export interface MissingSpace {
  readonly name: string;
  /**
   * - `unsynced`: this copy has never caught up with a member, and cannot now. The rows that it has are included.
   * - `lost`: the user may not read the space.
   * - `deleted`: the space was deleted.
   * - `failed`: it could not be opened, its storage has failed, or it was closed. See `error`.
   */
  readonly reason: 'unsynced' | 'lost' | 'deleted' | 'failed';
  readonly error?: Error;
}

/** A missing space is the same object while its reason stays. */
export type SpaceState = 'whole' | 'loading' | MissingSpace;

/** An internal event. Unlike `closing`, it comes when reads have begun to throw. */
const STOPPED = 'stopped' as 'closing';

const states = new WeakMap<Space, Live<SpaceState>>();

export function liveSpaceState(space: Space): Live<SpaceState> {
  if (!states.has(space)) states.set(space, follow(space));
  return states.get(space) as Live<SpaceState>;
}

/** Describes a space that cannot be opened or read. */
export const failedSpace = (name: string, error: Error): MissingSpace =>
  Object.freeze(
    (error as { code?: unknown }).code === 'SpaceDeleted'
      ? { name, reason: 'deleted' }
      : { name, reason: 'failed', error },
  );

function follow(space: Space): Live<SpaceState> {
  const status = liveStatus(space);
  let state: SpaceState = 'loading';
  const get = (): SpaceState => {
    const next = stateOf(space, status);
    const isSame = typeof next === 'object' && typeof state === 'object' && next.reason === state.reason;
    return isSame ? state : (state = next);
  };
  return new LiveValue(get, (wake) => {
    // The live status belongs to the copy that all handles share, so it does not tell when this one is closed.
    const onStopped = (): void => queueMicrotask(wake);
    space.on(STOPPED, onStopped);
    const stop = status.subscribe(wake);
    return () => {
      space.off(STOPPED, onStopped);
      stop();
    };
  });
}

function stateOf(space: Space, status: Live<LiveStatus>): SpaceState {
  const { name } = space;
  try {
    // Any read throws once the handle is closed or the copy has ended.
    accessOf(space).entries('');
  } catch (error) {
    return failedSpace(name, error as Error);
  }
  const { local, space: link, isReady, hasSynced = isReady, isLoading, failure, state } = status.get();
  if (state !== 'open')
    return failedSpace(
      name,
      new HearsayError(failure?.code ?? 'StorageClosed', failure?.message ?? 'The space is closed.'),
    );
  if (local !== undefined && local.state !== 'held') return Object.freeze({ name, reason: local.state });
  if (isLoading || (!hasSynced && link?.state === 'connected')) return 'loading';
  return hasSynced ? 'whole' : Object.freeze({ name, reason: 'unsynced' });
}
