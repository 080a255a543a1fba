/**
 * A plain model of undo for one row: a list of batches, each with its user, its writes and its verdict. The row is the
 * result of the batches that are not known to be refused. Users take turns, and all verdicts arrive between two turns.
 */
export type User = 0 | 1;
export type Verb = 'insert' | 'edit' | 'delete' | 'undo' | 'redo';

export interface Action {
  readonly user: User;
  readonly verb: Verb;
  /** A rule will refuse it. */
  readonly isBad: boolean;
}

/** `id`, `title`, `votes`, and `tag N` for each tag. */
type Fields = Record<string, number | undefined>;

interface Batch {
  readonly user: User;
  readonly verb: Verb;
  /** The fields that it sets or removes, and then the votes that it adds. */
  readonly writes: Fields;
  readonly votes: number;
  readonly reverts: Batch | undefined;
  readonly isDoomed: boolean;
  /** The fields that were absent both before and after its turn. The other user cannot know that it wrote them. */
  unseen?: readonly string[];
  /** It is refused whatever came before it. */
  readonly isCause: boolean;
  /** Its own undo or redo was refused twice. */
  isGivenUp?: boolean;
  isValidated: boolean;
  isSkipped: boolean;
}

type Effect = Pick<Batch, 'writes' | 'votes'>;

export const FIRST_ROW = { title: 0, votes: 100, tags: [0] };

const removing = (fields: Fields, start = ''): Fields =>
  Object.fromEntries(Object.keys(fields).flatMap((name) => (name.startsWith(start) ? [[name, undefined]] : [])));

function fieldsAfter(batches: readonly Batch[]): Fields {
  const fields: Fields = { id: 1, title: FIRST_ROW.title, votes: FIRST_ROW.votes, 'tag 0': 0 };
  for (const { writes, votes } of batches) {
    Object.assign(fields, writes);
    if (votes !== 0) fields.votes = (fields.votes ?? 0) + votes;
  }
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined));
}

export class UndoModel {
  readonly #all: Batch[] = [];

  get #batches(): Batch[] {
    return this.#all.filter(({ isDoomed, isValidated }) => !(isDoomed && isValidated));
  }

  get row(): object | undefined {
    const { id, title, votes = 0, ...tags } = fieldsAfter(this.#batches);
    return id === undefined ? undefined : { title, votes, tags: Object.values(tags).sort((a = 0, b = 0) => a - b) };
  }

  validate(): void {
    const before = fieldsAfter(this.#batches.filter(({ isValidated }) => isValidated));
    const turn = this.#all.filter(({ isValidated }) => !isValidated);
    for (const batch of turn) batch.isValidated = true;
    for (const { reverts: step } of turn)
      if (step && this.#all.filter(({ reverts, isCause }) => reverts === step && isCause).length > 1)
        step.isSkipped = step.isGivenUp = true;
    const rows = [before, fieldsAfter(this.#batches)].filter(({ id }) => id);
    for (const batch of turn)
      batch.unseen = Object.keys(batch.writes).filter((name) => !rows.some((row) => name in row));
  }

  /** The steps that an undo or redo would try, newest first. */
  stack(user: User, verb: 'undo' | 'redo'): Batch[] {
    const own = this.#batches.filter((batch) => batch.user === user);
    const changedAt = this.#all.findLastIndex((batch) => batch.user === user && batch.reverts === undefined);
    return own
      .filter((batch) => !batch.isSkipped && !own.some(({ reverts }) => reverts === batch))
      .filter((batch) =>
        batch.verb === 'undo' ? verb === 'redo' && this.#all.indexOf(batch) > changedAt : verb === 'undo',
      )
      .reverse();
  }

  /** An insert or edit writes the title and only tag `n`, and adds 2 ** n votes. Returns whether it has written. */
  act({ user, verb, isBad }: Action, n: number): boolean {
    const now = fieldsAfter(this.#batches);
    const add = (effect: Effect, reverts?: Batch): boolean => {
      const buildsOnRefusal = reverts !== undefined && this.#batches.some(({ isDoomed }) => isDoomed);
      const isDoomed = isBad || buildsOnRefusal;
      this.#all.push({
        user,
        verb,
        ...effect,
        reverts,
        isDoomed,
        isCause: isBad && !buildsOnRefusal,
        isValidated: false,
        isSkipped: false,
      });
      return true;
    };
    const values = { title: n, [`tag ${n}`]: n };
    if (verb === 'insert') return add({ writes: { ...removing(now), id: 1, ...values }, votes: 2 ** n });
    if (verb === 'edit') return add({ writes: { ...removing(now, 'tag'), ...values }, votes: 2 ** n });
    if (verb === 'delete') {
      // A refusal must not bring a field back into the deleted row.
      const unvalidated = this.#all.filter(({ isValidated }) => !isValidated).map(({ writes }) => writes);
      return add({ writes: removing(Object.assign({}, now, ...unvalidated)), votes: 0 });
    }
    for (const step of this.stack(user, verb)) {
      const effect = this.#reversal(step, now);
      if (effect !== undefined) return add(effect, step);
      step.isSkipped = true;
    }
    return false;
  }

  #reversal(step: Batch, now: Fields): Effect | undefined {
    const batches = this.#batches;
    const at = batches.indexOf(step);
    const [before, after] = [fieldsAfter(batches.slice(0, at)), fieldsAfter(batches.slice(0, at + 1))];
    const later = batches.slice(at + 1);
    const theirs = later.filter(({ user, isGivenUp, verb }) => user !== step.user || (isGivenUp && verb !== 'undo'));
    const isReplaced = (name: string): boolean =>
      theirs.some(({ writes, unseen }) => name in writes && !unseen?.includes(name));
    // An own insert that had to stay has made it another row.
    const isAnotherRow = later.some(
      ({ user, isSkipped, verb, writes }) => user === step.user && isSkipped && verb !== 'undo' && writes.id,
    );
    if (isReplaced('id') || isAnotherRow || now.id !== after.id || (!before.id && !after.id)) return undefined;
    if (!before.id)
      return theirs.some(
        ({ writes, votes, unseen = [] }) =>
          Object.keys(writes).length > unseen.length || (votes && unseen.length === 0),
      )
        ? undefined
        : { writes: removing(now), votes: 0 };
    if (!after.id) return { writes: { ...removing(now), ...before }, votes: 0 };
    const names = Object.keys(step.writes).filter((name) => before[name] !== after[name] && !isReplaced(name));
    return { writes: Object.fromEntries(names.map((name) => [name, before[name]])), votes: -step.votes };
  }
}

/** With `isPrompt`, each verdict arrives before the next action. Otherwise only before the other user's. */
export const isValidatedBefore = (story: readonly Action[], index: number, isPrompt: boolean): boolean =>
  isPrompt || story[index]?.user !== story[index - 1]?.user;

/** Yields every story of 1 to `lengthMax` actions in which user 0 begins, and each action is offered to its user. */
export function* stories(lengthMax: number, isPrompt: boolean, start: readonly Action[] = []): Generator<Action[]> {
  if (start.length === lengthMax) return;
  for (const user of start.length === 0 ? ([0] as const) : ([0, 1] as const)) {
    const model = new UndoModel();
    for (const [index, action] of start.entries()) {
      if (isValidatedBefore(start, index, isPrompt)) model.validate();
      model.act(action, index + 1);
    }
    if (isPrompt || user !== start.at(-1)?.user) model.validate();
    const writes: Verb[] = model.row === undefined ? ['insert'] : ['edit', 'delete'];
    const reversals = (['undo', 'redo'] as const).filter((verb) => model.stack(user, verb).length > 0);
    for (const verb of [...writes, ...reversals]) {
      for (const isBad of [false, true]) {
        const story = [...start, { user, verb, isBad }];
        yield story;
        yield* stories(lengthMax, isPrompt, story);
      }
    }
  }
}

export const textOf = (story: readonly Action[]): string =>
  story.map(({ user, verb, isBad }) => `${'AB'[user]}:${verb}${isBad ? '!' : ''}`).join(' ');
