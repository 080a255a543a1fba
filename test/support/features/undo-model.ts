/**
 * A plain model of undo for one id: a list of batches, each with its user, its effect and its verdict. Each insert creates
 * a row, and a delete hides rows. What is shown is the result of the batches that are not known to be refused. Users take turns,
 * and all verdicts arrive between two turns.
 *
 * A refusal can leave values that no delete covers, and those show in the next row with the id. The stories avoid that.
 */
export type User = 0 | 1;
export type Verb = 'insert' | 'edit' | 'delete' | 'undo' | 'redo';

export interface Action {
  readonly user: User;
  readonly verb: Verb;
  /** A rule will refuse it. */
  readonly isBad: boolean;
}

/** `title`, `votes`, and `tag N` for each tag. */
type Fields = Record<string, number | undefined>;

interface Effect {
  /** The number of the action that inserted the row. */
  readonly row: number;
  /** The fields that it sets or removes, and then the votes that it adds. */
  readonly writes?: Fields;
  readonly votes?: number;
  /** Set for an insert and for each undo or redo of one. */
  readonly isOfInsert?: boolean;
  /** The rows that its mark covers. */
  readonly hides?: readonly number[];
  /** The batches whose marks it removes. */
  readonly lifts?: readonly Batch[];
}

interface Batch extends Effect {
  readonly user: User;
  readonly verb: Verb;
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

export const FIRST_ROW = { title: 0, votes: 100, tags: [0] };

const removing = (fields: Fields, start: string): Fields =>
  Object.fromEntries(Object.keys(fields).flatMap((name) => (name.startsWith(start) ? [[name, undefined]] : [])));

function fieldsAfter(batches: readonly Batch[], row: number): Fields {
  const fields: Fields = row === 0 ? { title: FIRST_ROW.title, votes: FIRST_ROW.votes, 'tag 0': 0 } : {};
  for (const { writes, votes = 0 } of batches.filter((batch) => batch.row === row)) {
    Object.assign(fields, writes);
    if (votes !== 0) fields.votes = (fields.votes ?? 0) + votes;
  }
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined));
}

export class UndoModel {
  readonly #all: Batch[] = [];
  /** A batch has followed a refused one in the same turn. */
  #hasLeftovers = false;

  get #batches(): Batch[] {
    return this.#all.filter(({ isDoomed, isValidated }) => !(isDoomed && isValidated));
  }

  /** The batches whose marks stand. */
  get #marks(): Batch[] {
    const batches = this.#batches;
    return batches.filter((batch) => batch.hides && !batches.some(({ lifts }) => lifts?.includes(batch)));
  }

  get #rows(): number[] {
    return [0, ...this.#batches.flatMap(({ verb, row }) => (verb === 'insert' ? row : []))];
  }

  get #shown(): number | undefined {
    return this.#rows.find((row) => !this.#marks.some(({ hides }) => hides!.includes(row)));
  }

  get row(): object | undefined {
    if (this.#shown === undefined) return undefined;
    const { title, votes = 0, ...tags } = fieldsAfter(this.#batches, this.#shown);
    return { title, votes, tags: Object.values(tags).sort((a = 0, b = 0) => a - b) };
  }

  /** Whether a refusal may mix two rows after this action. */
  mayMixRows(verb: Verb): boolean {
    const doomed = this.#all.filter(({ isDoomed, isValidated }) => isDoomed && !isValidated);
    if (verb === 'insert') return this.#hasLeftovers || doomed.length > 0;
    return (
      this.#all.some((batch) => batch.verb === 'insert') &&
      doomed.some(({ hides, lifts, verb }) => hides || lifts || verb === 'insert')
    );
  }

  validate(): void {
    const before = this.#batches.filter(({ isValidated }) => isValidated);
    const turn = this.#all.filter(({ isValidated }) => !isValidated);
    for (const batch of turn) batch.isValidated = true;
    for (const { reverts: step } of turn)
      if (step && this.#all.filter(({ reverts, isCause }) => reverts === step && isCause).length > 1)
        step.isSkipped = step.isGivenUp = true;
    for (const batch of turn) {
      const states = [before, this.#batches].map((batches) => fieldsAfter(batches, batch.row));
      batch.unseen = Object.keys(batch.writes ?? {}).filter((name) => !states.some((fields) => name in fields));
    }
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
    const add = (effect: Effect, reverts?: Batch): boolean => {
      const followsRefusal = this.#batches.some(({ isDoomed }) => isDoomed);
      this.#hasLeftovers ||= followsRefusal;
      // A restore and a new delete depend only on their step.
      const dependsOnAll = effect.writes !== undefined || (effect.isOfInsert && effect.hides !== undefined);
      const buildsOnRefusal = reverts !== undefined && (dependsOnAll ? followsRefusal : reverts.isDoomed);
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
    const row = this.#shown ?? n;
    if (verb === 'insert') return add({ row, isOfInsert: true, writes: values, votes: 2 ** n });
    if (verb === 'edit')
      return add({ row, writes: { ...removing(fieldsAfter(this.#batches, row), 'tag'), ...values }, votes: 2 ** n });
    if (verb === 'delete') return add({ row, hides: this.#rows });
    const [step] = this.stack(user, verb);
    if (step === undefined) return false;
    const effect = this.#reversal(step);
    if (effect !== undefined) return add(effect, step);
    step.isSkipped = true;
    return true;
  }

  #reversal(step: Batch): Effect | undefined {
    const { row, isOfInsert = false } = step;
    if (step.hides !== undefined) {
      const lifts = this.#marks.filter(({ hides }) => hides!.includes(row));
      const isOnlyOwn = lifts.every(({ hides }) => hides!.every((each) => step.hides!.includes(each)));
      return this.#shown === undefined && lifts.includes(step) && isOnlyOwn ? { row, isOfInsert, lifts } : undefined;
    }
    // An edit is reverted also if a refusal has left its row under an own delete that had not seen the edit.
    const isEarlierDelete = (mark: Batch): boolean =>
      mark.user === step.user && mark.row === row && this.#all.indexOf(mark) < this.#all.indexOf(step);
    const isLateEdit = this.#shown === undefined && step.writes !== undefined && this.#marks.some(isEarlierDelete);
    if (this.#shown !== row && !isLateEdit) return undefined;
    const batches = this.#batches;
    const at = batches.indexOf(step);
    const theirs = batches
      .slice(at + 1)
      .filter((batch) => batch.row === row && batch.writes !== undefined)
      .filter(({ user, isGivenUp, verb }) => user !== step.user || (isGivenUp && verb !== 'undo'));
    if (isOfInsert) return theirs.length > 0 ? undefined : { row, isOfInsert, hides: [row] };
    if (step.lifts !== undefined) {
      const redoable = this.stack(step.user, 'redo').flatMap(({ hides = [] }) => hides);
      return { row, hides: this.#rows.filter((each) => each === row || !redoable.includes(each)) };
    }
    // An edit that an undo has skipped stays, and so do the user's earlier changes of its records.
    const staying = batches
      .slice(at + 1)
      .filter((batch) => batch.user === step.user && batch.row === row && batch.verb === 'edit')
      .filter(({ isSkipped, isGivenUp }) => isSkipped && !isGivenUp);
    const [before, after] = [fieldsAfter(batches.slice(0, at), row), fieldsAfter(batches.slice(0, at + 1), row)];
    const isReplaced = (name: string): boolean =>
      [...theirs, ...staying].some(({ writes, unseen }) => name in writes! && !unseen?.includes(name));
    const names = Object.keys(step.writes!).filter((name) => before[name] !== after[name] && !isReplaced(name));
    const writes = Object.fromEntries(names.map((name) => [name, before[name]]));
    return { row, writes, votes: staying.length > 0 ? 0 : -step.votes! };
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
    for (const verb of [...writes, ...reversals].filter((each) => !model.mayMixRows(each))) {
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
