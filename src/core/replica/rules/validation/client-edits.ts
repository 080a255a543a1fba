/**
 * Validates the edits that a member is about to apply for an HTTP or Redis client.
 *
 * A leaf's batch is already written when it is validated, so a refusal needs compensating writes. A client's edits are not. This
 * file computes the changes that they would make, and throws if the evaluator (evaluator.ts) refuses those.
 */
import type { Actor } from '../../../../../crdts/causality/dot.ts';
import type { Read } from '../../../../../crdts/deadlines/deadline.ts';
import { isDeadlinePath } from '../../../../../crdts/deadlines/deadline-path.ts';
import { nameAt, type Path, SYSTEM, keyPrefixOf } from '../../../../../crdts/encoding/path.ts';
import type { Edit } from '../../../../../crdts/engine/engine.ts';
import { HearsayError } from '../../../../../crdts/errors/error.ts';
import type { Grant } from '../../../cluster/grants.ts';
import type { Core } from '../../../sync/core.ts';
import { deadlineWritesOf } from '../../deadlines/deadline-writes.ts';
import { HAS_EXPIRED, rewriteOf } from '../../deadlines/batch-deadlines.ts';
import { MISSING_RULES } from '../missing-rules.ts';
import type { Evaluator } from './evaluator.ts';
import type { Change } from './rule.ts';
import type { RuleRunner } from './rule-runner.ts';
import { coverOf, storedOf } from '../../../../../crdts/deletes/cover.ts';
import { MARK_SUFFIX } from '../../../../../crdts/deletes/mark-path.ts';

/** Stands for the actor of a member that has not written yet. */
const NO_ACTOR = '\0'.repeat(8) as Actor;

export class ClientEdits {
  readonly #core: Core;
  readonly #evaluator: Evaluator;
  readonly #runner: RuleRunner;
  /** The edits that `allowDeadline` was given, each with the records that it affects. */
  readonly #allowedDeadlines = new WeakMap<Edit, readonly Path[]>();

  constructor(core: Core, evaluator: Evaluator, runner: RuleRunner) {
    this.#core = core;
    this.#evaluator = evaluator;
    this.#runner = runner;
  }

  /**
   * Throws `WriteRefused` unless the edits are allowed, `NotReady` if the member lacks its cluster's rules, and like
   * `Evaluator.evaluate`. `read` returns the records that the edits will be applied to.
   */
  check(edits: readonly Edit[], token: Grant | null | undefined, read: Read, nowMs: number): void {
    if (!this.#evaluator.appliesTo(token)) return;
    if (this.#evaluator.lacksRules) throw new HearsayError(...MISSING_RULES);
    const changes = this.#changesOf([...this.#editsBefore(edits, nowMs), ...edits], read, nowMs);
    // A revival is an expired value that the edits would make visible again (`RuleRunner.revivalsBy`). A leaf may cause
    // one because it has not seen the value. A client writes to the key as it is now, so any revival refuses its edits.
    const [revival] = this.#runner.revivalsBy(changes, 1, nowMs);
    const refusal =
      revival === undefined
        ? this.#evaluator.evaluate(changes, token, undefined, [], changes, nowMs)
        : { key: nameAt(revival.path, 0), reason: HAS_EXPIRED };
    if (refusal === null) return;
    const { key, reason } = refusal;
    this.#core.count('rules: refused');
    throw new HearsayError('WriteRefused', `The write to ${JSON.stringify(key)} was refused: ${reason}`, {
      key,
      reason,
    });
  }

  /**
   * Makes `check` accept this edit of a deadline. The caller has validated it as a delete of its key. The records at `affected` end at
   * another time because of it, so `check` asks the rules about them as if they were written again.
   */
  allowDeadline(edit: Edit, affected: readonly Path[]): void {
    this.#allowedDeadlines.set(edit, affected);
  }

  /** Returns what the replica applies before the edits. It resets an expired counter, and removes the deadline of an empty key. */
  #editsBefore(edits: readonly Edit[], nowMs: number): Edit[] {
    const { engine } = this.#core;
    if (!engine.mayHaveDeadlines) return [];
    const before = deadlineWritesOf(edits, { engine, isLeaf: false, nowMs }).flatMap((key) => key.before());
    for (const edit of before) if (isDeadlinePath(edit.path)) this.allowDeadline(edit, []);
    return before;
  }

  /** Returns what the edits would do, with one change for each record. */
  #changesOf(edits: readonly Edit[], read: Read, nowMs: number): Change[] {
    const { engine } = this.#core;
    const actor = engine.actor ?? NO_ACTOR;
    let n = engine.clock.max(actor);
    const changes = new Map<Path, Change>();
    const current: Read = (path) => changes.get(path)?.after ?? storedOf(read(path));
    for (const edit of edits) {
      const { path } = edit;
      if (path[0] === SYSTEM) continue;
      const mayBeCovered = engine.marks.mayHave(path) || changes.has(keyPrefixOf(path) + MARK_SUFFIX);
      const { decide } = (mayBeCovered ? coverOf(current, keyPrefixOf(path))?.spare(edit) : undefined) ?? edit;
      // A second edit of a record sees the result of the first.
      const earlier = changes.get(path);
      const seen = current(path);
      n++;
      const decision = decide(seen, { actor, n });
      if (decision === null) continue;
      const { keep, ...rest } = decision;
      const entry = { actor, n, time: Number.MAX_SAFE_INTEGER, ...rest };
      const change = { path, before: earlier?.before ?? seen, after: [...keep, entry], added: [entry] };
      changes.set(path, this.#allowedDeadlines.has(edit) ? { ...change, isAllowed: true } : change);
    }
    for (const path of edits.flatMap((edit) => this.#allowedDeadlines.get(edit) ?? [])) {
      const rewrite = changes.has(path) ? undefined : rewriteOf(path, read(path), nowMs);
      if (rewrite !== undefined) changes.set(path, rewrite);
    }
    return [...changes.values()];
  }
}
