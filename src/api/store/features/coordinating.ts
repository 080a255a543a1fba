/**
 * Gives a store `agreed`, `lock`, `lease` and `queue`. On Node, `open` adds them. A page loads this file on first use
 * (stand-ins.ts).
 */
import { HearsayError } from '../../../../crdts/error.ts';
import { type Coordinating, type Coordination, coordinate } from '../../../runtime/coordination/coordination.ts';
import { systemEnvironment } from '../../../runtime/coordination/system.ts';
import { fitText } from '../../../core/protocol/agreement-check.ts';
import { isComposing } from '../space/drafting.ts';
import type { ObserverSlot } from '../space/context.ts';
import type { Store } from '../store.ts';

/** The coordination itself is made on first use. */
export function withCoordination(store: Store): Store {
  const slot = slotOf(store);
  const methods: Coordinating = {
    agreed: (key) => coordinationOf(slot).agreed(key),
    lock: (name, run, options) => coordinationOf(slot).lock(name, run, options),
    lease: (name) => coordinationOf(slot).lease(name),
    queue: (name) => coordinationOf(slot).queue(name),
  };
  return Object.assign(store, methods);
}

type Methods = Readonly<Record<string, (...values: unknown[]) => unknown>>;

/** `store[kind](...given)`, or `store[kind](...given)[method](...values)`. */
export type PageCall = [kind: keyof Coordinating, given: unknown[], method?: string | symbol, values?: unknown[]];

/** Carries out a page's call. A handle's stand-in has every method, and those that the handle lacks do nothing. */
export function invoke(store: object, wasComposing: boolean, [kind, given, method, values]: PageCall): unknown {
  if (wasComposing) throw inBatch();
  const result = (coordinationOf(slotOf(store)) as unknown as Methods)[kind]!(...given);
  return values === undefined ? result : (result as Methods)[method as string]?.(...values);
}

const slotOf = (store: object): ObserverSlot => (store as { host: { slot: ObserverSlot } }).host.slot;

function coordinationOf(slot: ObserverSlot): Coordination {
  const gateway = async () => {
    if (slot.agreement !== undefined) return slot.agreement();
    throw new HearsayError('AgreementOff', 'This store has no connection to the voters.');
  };
  return (slot.coordination ??= coordinate(gateway, systemEnvironment, {
    owner: fitText((slot.store as Store).status().name),
    guard: () => {
      if (isComposing) throw inBatch();
    },
  }));
}

function inBatch(): HearsayError {
  const text = 'Agreed keys, locks and queues cannot be part of a batch. Call them before or after batch().';
  return new HearsayError('BatchNotSynchronous', text);
}
