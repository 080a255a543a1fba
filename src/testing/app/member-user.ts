/**
 * A user in the scenario `members`, whose app runs on a member and writes to its store. No rule validates such a write, and
 * nothing is uploaded. So only the laws about data, rows and undo apply (laws.ts).
 */
import { hasCode } from '../../../crdts/errors/error.ts';
import { refusedWrites } from '../../app/accounts/refused.ts';
import type { Space } from '../../api/store/space/space-api.ts';
import type { Store } from '../../api/store/store.ts';
import { Random } from '../kit/random.ts';
import { collectionsOf } from './copy.ts';
import { checkDelete } from './deleted-rows.ts';
import { EXPECTED_OF_ACTIONS, thrownBy } from './device.ts';
import type { Line } from './network.ts';
import type { App, AppDevice } from './options.ts';
import { RelationCheck } from './relations.ts';
import { checkFree, checkSaving } from './rows.ts';
import type { Step } from './story.ts';
import type { TestedSpace } from './tested-space.ts';
import { UndoCheck } from './undo.ts';
import { Work } from './work.ts';
import type { Batch } from './batch.ts';

export interface MemberUserParts {
  readonly app: App;
  readonly user: string;
  readonly space: TestedSpace;
  readonly line: Line;
  readonly store: Store;
  /** The member's copy of `space`. */
  readonly data: Store | Space;
  /** Adds `text` to the story that a failure shows, and counts the name `counted` (world.ts). */
  readonly note: (text: string | null, counted?: string) => void;
}

export class MemberUser {
  /** The names of the actions that have not finished. */
  readonly pending: string[] = [];
  readonly #parts: MemberUserParts;
  readonly #work: Work;
  readonly #batches: Batch[] = [];
  #undo: UndoCheck | undefined;
  #context!: AppDevice;

  constructor(parts: MemberUserParts) {
    this.#parts = parts;
    this.#work = new Work(parts.user, parts.space.results);
  }

  /** Call in the member's process. */
  async start(): Promise<void> {
    const { app, user, space, line, store, data } = this.#parts;
    const [version] = app.versions;
    if (app.hasUndo) this.#undo = new UndoCheck(data, space.ledger, version);
    refusedWrites(data).subscribe(() => this.#work.collect(data));
    const expectSaved: AppDevice['expectSaved'] = (what, isKept, fileKey) => this.#work.expect(what, isKept, fileKey);
    const collections = collectionsOf(data, version);
    const context = { user, store, space: data, collections, random: line.process.random, expectSaved };
    try {
      this.#context = { ...context, state: await version.start?.(context) };
    } catch (error) {
      throw thrownBy('`start`', error);
    }
  }

  /** Call for each batch of the member's store. */
  written(batch: Batch): void {
    const { app, space, data } = this.#parts;
    checkDelete(batch, space.ledger, data, app.versions[0]);
    this.#parts.note(null, 'batches written');
    this.#batches.push(batch);
    if (batch.isRecorded || batch.isPurge) this.#work.add(batch);
    this.#undo?.written(batch);
  }

  take(step: Step): void {
    const { app, user, line, data, note } = this.#parts;
    line.process.run(() => {
      if (step.type === 'act') for (let i = 0; i < step.count; i++) void this.#act(step.seed + i);
      else if (step.type === 'undo' || step.type === 'redo') this.#revert(step.type);
      else if (step.type === 'offline') {
        note(`the member of ${user} loses its network`, 'times offline');
        line.cut(step.isSilent);
      } else {
        note(`the member of ${user} has its network`);
        line.isUp = true;
        checkSaving(user, data, app.versions[0]);
        checkFree(user, data, app.versions[0]);
      }
    });
  }

  async #act(seed: number): Promise<void> {
    const { app, user, note } = this.#parts;
    const random = Random.of(seed);
    const [name, action] = random.pick(Object.entries(app.versions[0].actions));
    note(`${user}: ${name}`, `action ${name}`);
    this.pending.push(name);
    try {
      await action({ ...this.#context, random });
    } catch (error) {
      this.#caught(`The action \`${name}\` of ${user}`, error);
    } finally {
      this.pending.splice(this.pending.indexOf(name), 1);
    }
  }

  #revert(verb: 'undo' | 'redo'): void {
    const { user, note } = this.#parts;
    note(`${user}: ${verb}`);
    try {
      const { batch, kind, fileKeys } = (this.#undo as UndoCheck).revert(verb);
      if (batch !== undefined) this.#work.add(batch);
      this.#work.forgetFiles(fileKeys);
      note(null, `${verb}s of ${kind} steps`);
    } catch (error) {
      if (!hasCode(error, ['ShareTooSmall'])) this.#caught(`The ${verb} of ${user}`, error);
    }
  }

  #caught(who: string, error: unknown): void {
    const { line, note } = this.#parts;
    if (hasCode(error, EXPECTED_OF_ACTIONS)) note(`${who} fails with ${error.code}`, `errors ${error.code}`);
    else line.process.scheduler.fail(thrownBy(who, error));
  }

  /** Checks laws 5 and 11. Call in the end. */
  check(): Promise<void> {
    const { app, user, space, line, data } = this.#parts;
    return line.process.run(() => {
      const orphans = new RelationCheck(`The member of ${user}`, data, app.versions[0]).orphans(['']);
      this.#work.collect(data);
      this.#work.checkDeletedRows(space.ledger);
      this.#work.checkOrphans(space.ledger, data, orphans);
      this.#work.checkRemoved(this.#batches);
      this.#work.confirmation()();
      return this.#work.checkExpected(space.data, data);
    });
  }
}
