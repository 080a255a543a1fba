/**
 * Builds the directory of a member that has seen many short runs of leaves. Run `i` has set the register `u<i>/note`
 * and added 1 to the counter `visits`, under a node id and an actor of its own. Tests may import this file.
 *
 * Real leaves take about 20 ms each. So one real leaf replica writes its records, and the member receives a copy of
 * them for each run, with another id and actor. The store therefore shows nothing that happens while leaves connect.
 */
import { randomBytes } from 'node:crypto';
import { fromByteString, toByteString } from '../../crdts/encoding/bytes.ts';
import { Clock } from '../../crdts/causality/clock.ts';
import type { Actor } from '../../crdts/causality/dot.ts';
import { MemoryStore } from '../../crdts/ordered/memory.ts';
import { keyPrefix, type Path, typed } from '../../crdts/encoding/path.ts';
import type { Entry } from '../../crdts/records/record.ts';
import type { OrderedStore } from '../../crdts/ordered/store.ts';
import { addToCounter } from '../../crdts/types/counter.ts';
import { decodeValue, encodeValue, setRegister } from '../../crdts/types/register.ts';
import type { Value } from '../../crdts/encoding/value.ts';
import { pathOfNode } from '../../src/core/cluster/node-record.ts';
import { open, type Role } from '../../src/index.ts';
import { now } from '../../src/runtime/node/node.ts';
import { roleInNode } from '../../src/core/replica/roles.ts';
import { Replica } from '../../src/core/replica/replica.ts';
import { openLmdb } from '../../src/platform/storage/lmdb/lmdb.ts';
import { sha256 } from '../../src/platform/system/hash.ts';

export const VISITS = 'visits';

const COUNTER = typed(keyPrefix(VISITS), 'counter');
const noteOf = (run: number): Path => typed(keyPrefix(`u${run}/note`), 'register');

const replicaOn = (store: OrderedStore, role: Role): Replica =>
  new Replica({
    store,
    hash: sha256,
    makeRole: roleInNode,
    random: Math.random,
    randomBytes,
    now: now(),
    name: role,
    role,
  });

/** `dir` must be new or empty. Throws if the finished store does not count `runs` visits. */
export async function buildAgedStore(dir: string, runs: number): Promise<void> {
  const leaf = replicaOn(new MemoryStore(), 'leaf');
  leaf.write([setRegister(noteOf(0), 'tea', 0), addToCounter(COUNTER, 1)], now());
  const model = leaf.engine.actor as Actor;
  const clock = new Clock();
  const records = new Map<Path, Entry[]>([[COUNTER, []]]);
  const [node, note, visit] = [pathOfNode(leaf.node), noteOf(0), COUNTER].map((path) => leaf.engine.read(path).entries);
  for (let run = 0; run < runs; run++) {
    const actor = randomBytes(8).toString('latin1') as Actor;
    const copyOf = (entries: readonly Entry[] = []): Entry[] => entries.map((entry) => ({ ...entry, actor }));
    const declared = copyOf(node).map((entry) => ({ ...entry, body: withActor(entry.body, model, actor) }));
    records.set(pathOfNode(randomBytes(16).toString('hex')), declared);
    records.set(noteOf(run), copyOf(note));
    records.get(COUNTER)?.push(...copyOf(visit));
    clock.add(actor, 1, leaf.engine.clock.max(model));
  }
  const storage = await openLmdb({ dir, durability: 'relaxed' });
  const member = replicaOn(storage, 'member');
  const sent = Array.from(records, ([path, entries]) => ({ path, entries, causalContext: null }));
  member.engine.receive(sent, clock, clock);
  member.closeBatch(now());
  await storage.commit();
  await storage.close();

  // The first real run founds the cluster.
  const store = await open({ dir, durability: 'relaxed' });
  await store.register('first').set('tea');
  const visits = store.counter(VISITS).get();
  await store.close();
  if (visits !== runs) throw new Error(`The aged store counts ${visits} visits instead of ${runs}.`);
}

/** A node record is an array. One of its byte strings lists the actors of the node's runs. */
function withActor(body: Uint8Array, from: Actor, to: Actor): Uint8Array {
  const replaced = (item: Value): Value =>
    item instanceof Uint8Array ? fromByteString(toByteString(item).replace(from, () => to)) : item;
  return encodeValue((decodeValue(body) as Value[]).map(replaced));
}
