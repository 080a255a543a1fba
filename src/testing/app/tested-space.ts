/**
 * One space in a run of `testApp`: its ledger, the members' copies, and who may use it now. Each space has a ledger of its
 * own, so laws 1 to 5 hold for each by itself.
 *
 * laws.ts lists the laws, and ledger.ts explains the ledger with its `Batch` and `Write`.
 */
import { keyRange, parsePath } from '../../../crdts/encoding/path.ts';
import { hostOf } from '../../../crdts/handles/host-owner.ts';
import { accessFrom, type Authorization } from '../../runtime/spaces/rights/authorize.ts';
import type { Space } from '../../api/store/space/space-api.ts';
import type { Store } from '../../api/store/store.ts';
import { violation } from './laws.ts';
import { engineOf, Ledger } from './ledger.ts';
import { dataOf, nameOf, NOTHING } from './values.ts';
import { ValidationResults, type ValidationResultsParts } from './validation-results.ts';
import { coversKey, prefixesFrom } from '../../core/cluster/prefixes.ts';

/** A copy of the space, with the key prefixes that it should have. */
export interface Holding {
  readonly name: string;
  readonly data: Store | Space;
  readonly prefixes: readonly string[];
}

export class TestedSpace {
  /** Undefined for the space of the devices' stores: the default space, or that of the option `space`. */
  readonly name: string | undefined;
  /** For messages, such as " in team:7". */
  readonly where: string;
  readonly ledger = new Ledger();
  readonly results: ValidationResults;
  /** The copy of each member. */
  readonly members: (Store | Space)[] = [];
  /** What `authorize` answers now, by user. */
  readonly rights = new Map<string, Authorization>();
  /** The paths under which a quota has made a member purge by force. */
  readonly forcedPrefixes: string[] = [];
  isDeleted = false;

  constructor(name: string | undefined, parts: Omit<ValidationResultsParts, 'ledger'>) {
    this.name = name;
    this.where = name === undefined ? '' : ` in ${name}`;
    this.results = new ValidationResults({ ...parts, ledger: this.ledger });
  }

  /** The copy of the first member. */
  get data(): Store | Space {
    return this.members[0] as Store | Space;
  }

  readableBy(user: string): readonly string[] {
    return this.isDeleted ? [] : prefixesFrom(accessFrom(this.rights.get(user)).read, user);
  }

  hasAllEvents(copy: Store | Space): boolean {
    const { clock } = engineOf(copy);
    return this.members.every((member) => clock.contains(engineOf(member).clock));
  }

  /** For a copy that need not get all events: an idle leaf is not told of `reauthorize`, or of other leaves' visits. */
  hasAllWrites(copy: Store | Space): boolean {
    const { clock } = engineOf(copy);
    const stored = this.ledger.batches.flatMap(({ writes }) => writes.filter(({ isStored }) => isStored));
    return stored.every(({ entry }) => clock.has(entry.actor, entry.n));
  }

  /** Describes a record in which a member or one of the devices differs from the first member. */
  divergence(devices: readonly Holding[]): string | undefined {
    const expected = dataOf(this.data);
    const members = this.members.map((data, i) => ({ name: `member ${i + 1}`, data, prefixes: [''] }));
    for (const { name, data: copy, prefixes } of [...members.slice(1), ...devices]) {
      const data = dataOf(copy);
      for (const path of new Set([...expected.keys(), ...data.keys()])) {
        const isHeld = coversKey(prefixes, parsePath(path).key);
        const [actual, wanted] = [data.get(path) ?? NOTHING, (isHeld ? expected.get(path) : undefined) ?? NOTHING];
        if (actual !== wanted)
          return `${nameOf(path)}${this.where} is ${actual} on ${name}, but should be ${wanted} as on member 1`;
      }
    }
    return undefined;
  }

  /** Law 7: `copy`, which belongs to this space, has no write of another one. */
  checkSeparate(holder: string, copy: Store | Space, all: readonly TestedSpace[]): void {
    const { start, end } = keyRange('');
    for (const other of all.filter((each) => each !== this))
      for (const [path, entries] of hostOf(copy).scan(start, end)) {
        const write = entries.map((entry) => other.ledger.writeOf(entry)).find((each) => each?.path === path);
        if (write !== undefined)
          throw violation(7, `On ${holder}, ${nameOf(path)}${this.where} comes from ${write.batch.name}.`);
      }
  }
}
