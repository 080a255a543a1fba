/**
 * Presence for components. All components that use one key of one space act as one participant, so a page never sees
 * itself among the others. It joins when the first of them mounts and leaves with the last.
 */
import { useEffect, useRef, useSyncExternalStore, useCallback } from 'react';
import { toByteString } from '../../../crdts/encoding/bytes.ts';
import { encodeValue } from '../../../crdts/types/register.ts';
import type { Storable, Value } from '../../../crdts/encoding/value.ts';
import { type Others, type Presence, presence } from '../documents/presence.ts';
import type { Space } from '../../api/store/space/space-api.ts';
import type { Store } from '../../api/store/store.ts';
import { useData } from './provider.ts';

interface Participant {
  readonly presence: Presence;
  /** The state of each component that has one, in the order in which they were set. The last one is shared. */
  readonly states: Map<object, Value>;
  others: Others<Value>;
  userCount: number;
}

const NOBODY: Others<never> = new Map<string, never>();

const participants = new WeakMap<Space | Store, Map<string, Participant>>();

/**
 * Returns the states of the other participants of `key`, by id. It is empty in the first render and on a server. With
 * `state`, they also see this page while the component is mounted. An inline object is sent only when its content changes.
 */
export function usePresence<T extends Storable<T> = Value>(key: string, state?: T): Others<T> {
  const store = useData();
  const subscribe = useCallback(
    (changed: () => void) => {
      const participant = join(store, key);
      const stop = participant.presence.subscribe(changed);
      return () => {
        stop();
        leave(store, key, participant);
      };
    },
    [store, key],
  );
  const others = useSyncExternalStore(
    subscribe,
    () => participants.get(store)?.get(key)?.others ?? NOBODY,
    () => NOBODY,
  );

  const self = useRef(null);
  const content = state === undefined ? undefined : toByteString(encodeValue(state as Value));
  // The subscription's effect runs before these two, so the participant exists.
  useEffect(() => share(store, key, self, state as Value | undefined), [store, key, content]);
  // Withdrawing is separate, so that the others do not see the page leave between two states.
  useEffect(() => () => share(store, key, self, undefined), [store, key]);
  return others as Others<T>;
}

function join(store: Space | Store, key: string): Participant {
  const byKey = participants.get(store) ?? new Map<string, Participant>();
  participants.set(store, byKey);
  const participant = byKey.get(key) ?? newParticipant(store, key);
  byKey.set(key, participant);
  participant.userCount++;
  return participant;
}

function newParticipant(store: Space | Store, key: string): Participant {
  const participant: Participant = { presence: presence(store, key), states: new Map(), others: NOBODY, userCount: 0 };
  participant.presence.subscribe((others) => (participant.others = others));
  return participant;
}

function leave(store: Space | Store, key: string, participant: Participant): void {
  if (--participant.userCount > 0) return;
  participants.get(store)?.delete(key);
  participant.presence.close();
}

/** Sets or withdraws the state of one component. */
function share(store: Space | Store, key: string, component: object, state: Value | undefined): void {
  const participant = participants.get(store)?.get(key);
  if (participant === undefined) return;
  const hadState = participant.states.delete(component);
  if (state === undefined && !hadState) return;
  const shared = state === undefined ? [...participant.states.values()].at(-1) : state;
  if (shared === undefined) participant.presence.clear();
  else participant.presence.set(shared);
  if (state !== undefined) participant.states.set(component, state);
}
