/** The apps of one run of `testConvergence`, one for each machine. Gives them their turns, and traces what they write. */
import { type Path, parsePath } from '../../../crdts/encoding/path.ts';
import type { Value } from '../../../crdts/encoding/value.ts';
import { isListField } from '../../../crdts/lists/list-fields.ts';
import type { Entry } from '../../../crdts/records/record.ts';
import { stockRecordAt } from '../../../crdts/stocks/stock-path.ts';
import { registerValue } from '../../../crdts/types/register.ts';
import { toJson } from '../../api/http/json.ts';
import { NOTHING, shown } from '../app/values.ts';
import { failure } from '../kit/failure.ts';
import { ListItems } from '../kit/list-items.ts';
import { Random } from '../kit/random.ts';
import type { Cluster } from './cluster.ts';
import { rest } from './invariants.ts';
import { SimulatedApp } from './simulated-app.ts';
import type { SimulatedNode } from './simulated-node.ts';
import type { OnWrite, SimulatedStore } from './simulated-store.ts';

/** Longer than any delay of a collection's background work (src/app/collections/writing/leftovers.ts). */
const WAIT_MS = 61_000;
/** The work of one replica may cause work on another, but not this often. */
const ROUNDS_MAX = 20;

interface Call {
  /** The number of the step. Default: a new one, after all steps. */
  readonly step?: number;
  readonly random?: Random;
  readonly waitedMs?: number;
  /** Whose app it is. Default: that of the node. */
  readonly owner?: SimulatedNode;
  /** Called after the function, also if it throws, with what it has written. That text is empty unless the run is traced. */
  readonly done?: (written: string | undefined) => void;
}

export class Apps {
  readonly #cluster: Cluster;
  readonly #guard: <Result>(call: () => Result) => Result;
  readonly #apps = new Map<SimulatedNode, SimulatedApp>();
  readonly #items = new ListItems();
  #lastStep = 0;
  #hasWorked = false;

  /** Each turn runs inside `guard`. */
  constructor(cluster: Cluster, guard: <Result>(call: () => Result) => Result) {
    this.#cluster = cluster;
    this.#guard = guard;
    cluster.oracle.hasApp = true;
  }

  /** Gives an app a turn on a running node, and calls `work` in it. */
  call<Result>(node: SimulatedNode, options: Call, work: (store: SimulatedStore) => Result): Result {
    const { step = this.#lastStep + 1, random = Random.of(step), waitedMs = 0, owner = node, done } = options;
    this.#lastStep = step;
    const app = this.#apps.get(owner) ?? new SimulatedApp(this.#cluster);
    this.#apps.set(owner, app);
    const [own, background] = [new Set<string>(), new Set<string>()];
    const tellBackground = (): void => {
      if (background.size === 0) return;
      this.#hasWorked = true;
      this.#cluster.tell?.(`In the background, ${node.name} writes ${listed(background)}`);
      background.clear();
    };
    const turn = {
      node,
      step,
      random,
      waitedMs,
      onWrite: this.#adding(own),
      onBackgroundWrite: this.#adding(background),
    };
    try {
      return this.#guard(() =>
        app.run(turn, (store) => {
          tellBackground();
          try {
            return work(store);
          } finally {
            done?.(own.size === 0 ? undefined : listed(own));
          }
        }),
      );
    } finally {
      tellBackground();
    }
  }

  /** Call once the cluster is in sync. Lets all background work end, and returns the nodes that are still in the cluster. */
  finish(): SimulatedNode[] {
    const nodes = this.#cluster.nodes.filter((node) => !this.#cluster.membership.isOut(node));
    for (let round = 0; nodes[0] !== undefined; round++) {
      if (round === ROUNDS_MAX)
        failure('Restless', 'Timers or listeners of the app keep writing after all faults have ended.');
      this.#hasWorked = false;
      // A real app calls `seed` on every machine, but here the only ones that did may have left.
      for (const owner of this.#apps.keys())
        this.call(nodes.includes(owner) ? owner : nodes[0], { owner, waitedMs: WAIT_MS }, () => {});
      if (!this.#hasWorked) break;
      rest(this.#cluster);
    }
    return nodes;
  }

  #adding(texts: Set<string>): OnWrite {
    if (this.#cluster.tell === undefined) return () => texts.add('');
    return (path, before, after) =>
      texts.add(this.#items.describe(path, valueText(path, before), valueText(path, after)) ?? placeText(path));
  }
}

const listed = (texts: ReadonlySet<string>): string => [...texts].filter(Boolean).join(', ');

/** Names a record in the app's terms: `set seats "ann"`, `register user:1.name`. */
function placeText(path: Path): string {
  const stock = stockRecordAt(path);
  const { key, fields, type, element } = parsePath(path);
  if (stock !== null) return `stock ${[key, ...fields.slice(0, -1)].join('.')}`;
  const place = `${type} ${[key, ...fields].join('.')}`;
  return element === undefined ? place : `${place} ${textOf(element)}`;
}

/** Returns undefined for a record without a value, or outside a list. */
function valueText(path: Path, entries: readonly Entry[]): string | undefined {
  const { fields, type } = parsePath(path);
  const text = fields.some(isListField) ? shown(path, entries) : NOTHING;
  if (text === NOTHING) return undefined;
  return type === 'register' ? textOf(registerValue(entries, Date.now()) ?? null) : text;
}

/** Formats a value as JSON, with tags for the types that JSON lacks. */
export const textOf = (value: Value): string => JSON.stringify(toJson(value));
