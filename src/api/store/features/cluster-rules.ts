/**
 * Keeps the cluster's record of its write rules (src/core/cluster/rules-record.ts) in line with a member's options.
 *
 *     validate      sets the record whenever it is not set
 *     withoutRules  clears it once, and accepts writes whatever it says
 *     neither       takes no writes from users while it is set (src/core/replica/rules/missing-rules.ts)
 *
 * So the record stays set until the last member that has rules gives them up, and members never fight over it.
 *
 * Known limit: a new member that has not reached any other yet cannot know of the rules.
 */
import { concernsRules, rulesRecordIn, setRulesRecord } from '../../../core/cluster/rules-record.ts';
import type { ClusterRules } from '../../../core/replica/rules/missing-rules.ts';
import type { SpacesStatus } from '../../types/status.ts';
import type { LocalSpace } from '../space/local-space.ts';
import type { Feature } from './feature.ts';

export class MemberRules implements ClusterRules, Feature {
  /** Whether this member has rules. Undefined with neither option. */
  readonly #hasOwn: boolean | undefined;
  #space: LocalSpace | undefined;
  /** The last result of `rulesRecordIn`. */
  #record: boolean | undefined;
  #isOutdated = true;
  #hasHeard = false;
  #mayWrite = false;

  constructor(hasOwn: boolean | undefined) {
    this.#hasOwn = hasOwn;
  }

  /** `space` is the default space. */
  attachTo(space: LocalSpace): void {
    this.#space = space;
    space.attach(this);
    space.replica.changeListeners.add((path) => {
      if (!concernsRules(path)) return;
      this.#isOutdated = true;
      queueMicrotask(() => this.#write());
    });
  }

  /** Call once the member has published its schema, which may make the record unnecessary. */
  start(): void {
    this.#mayWrite = this.#hasOwn !== undefined;
    this.#write();
  }

  get #clusterHasRules(): boolean {
    // A store that is closing may have released its storage.
    if (this.#isOutdated && this.#space?.node.state === 'open') {
      this.#record = rulesRecordIn(this.#space.replica.engine);
      this.#isOutdated = false;
    }
    return this.#record ?? this.#hasHeard;
  }

  get areMissing(): boolean {
    return this.#hasOwn === undefined && this.#clusterHasRules;
  }

  heardOfRules(): void {
    // A member that has rules must write the record, whatever it hears.
    this.#hasHeard = this.#hasOwn === undefined;
  }

  status(): SpacesStatus {
    if (this.#hasOwn === true) return { writeRules: 'on' };
    return this.areMissing ? { writeRules: 'missing' } : {};
  }

  #write(): void {
    const [space, hasOwn] = [this.#space, this.#hasOwn === true];
    if (!this.#mayWrite || space?.node.state !== 'open' || this.#clusterHasRules === hasOwn) return;
    this.#mayWrite = hasOwn;
    // A member must start even on a full disk.
    (async () => space.node.write([setRulesRecord(hasOwn)]))().catch((cause: unknown) =>
      space.config.logger.warn({ cause }, 'cannot record whether the cluster has rules; the next start tries again'),
    );
  }
}
