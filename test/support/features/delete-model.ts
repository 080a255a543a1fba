/**
 * A plain model of deletes, for short stories in which two users work offline and then sync one after the other.
 *
 *     project old ◀── task ◀── comment        project new        a project of each user's own, all with one unique name
 *                      ▲
 *           label ◀── link
 *
 * The law: a saved row disappears only if somebody has deleted it, or a parent that it still belongs to, and has not taken that
 * back. A row also belongs to the parent into which the deleting user has moved it, even if that move is refused. A delete falls
 * with its author's refused move out of that parent. An undo of a delete that
 * stands is never refused. A purge is final, so a move that reaches the member after it finds its row erased, and is refused or
 * handed back.
 */
export type User = 0 | 1;

const DELETES = ['delete old', 'delete new', 'delete own', 'delete task', 'delete label', 'delete comment'] as const;
const VERBS = ['move to new', 'move to own', 'add a comment', 'undo', ...DELETES, 'restore old', 'purge old'] as const;
export type Verb = (typeof VERBS)[number];

export interface Story {
  readonly turns: readonly [readonly Verb[], readonly Verb[]];
}

/** The rows that a user sees, and the rows that each cascades from. */
type Parents = ReadonlyMap<string, readonly string[]>;

export const FIRST_ROWS: Parents = new Map([
  ['old', []],
  ['new', []],
  ['label', []],
  ['task', ['old']],
  ['comment', ['task']],
  ['link', ['task', 'label']],
]);

/** One batch. A move to the user's own project takes two. */
export interface Step {
  readonly user: User;
  readonly op: 'insert' | 'move' | 'delete' | 'restore' | 'purge' | 'undo';
  readonly row: string;
  /** For an insert or a move. */
  readonly parent?: string | undefined;
  /** For an undo. */
  readonly reverts?: Step;
  /** What its user saw before it. */
  readonly view: View;
}

interface View {
  readonly rows: Parents;
  readonly deleted: ReadonlySet<string>;
}

const isShownIn = (view: View, row: string): boolean =>
  !view.deleted.has(row) && view.rows.get(row)?.every((parent) => isShownIn(view, parent)) === true;

/** Returns undefined if the app would not offer one of the verbs. */
export function stepsOf(user: User, verbs: readonly Verb[]): Step[] | undefined {
  const steps: Step[] = [];
  const stack: Step[] = [];
  let view: View = { rows: FIRST_ROWS, deleted: new Set() };
  const add = (op: Step['op'], row: string, parent?: string): void => {
    const step = { user, op, row, parent, view };
    const [rows, deleted] = [new Map(view.rows), new Set(view.deleted)];
    if (op === 'insert' || op === 'move') rows.set(row, parent === undefined ? [] : [parent]);
    else if (op === 'delete') deleted.add(row);
    else if (op === 'restore') deleted.delete(row);
    else rows.delete(row);
    view = { rows, deleted };
    steps.push(step);
    if (op === 'purge') stack.length = 0;
    else stack.push(step);
  };
  for (const verb of verbs) {
    const row = verb.split(' ').at(-1)!.replace('own', `own${user}`);
    if (verb === 'undo') {
      const reverts = stack.pop();
      if (reverts === undefined) return undefined;
      steps.push({ user, op: 'undo', row: reverts.row, reverts, view });
      view = reverts.view;
    } else if (verb === 'add a comment') {
      if (!isShownIn(view, 'task') || view.rows.has(`comment${user}`)) return undefined;
      add('insert', `comment${user}`, 'task');
    } else if (verb.startsWith('move')) {
      if (verb === 'move to own' && !view.rows.has(row)) add('insert', row);
      if (!isShownIn(view, 'task') || !isShownIn(view, row) || view.rows.get('task')![0] === row) return undefined;
      add('move', 'task', row);
    } else if (verb.startsWith('delete')) {
      if (!isShownIn(view, row)) return undefined;
      add('delete', row);
    } else if (view.deleted.has(row) && view.rows.has(row)) add(verb === 'purge old' ? 'purge' : 'restore', row);
    else return undefined;
  }
  return steps;
}

function* turns(verbs: readonly Verb[], lengthMax: number, start: readonly Verb[] = []): Generator<readonly Verb[]> {
  if (stepsOf(0, start) === undefined) return;
  yield start;
  for (const verb of start.length < lengthMax ? verbs : []) yield* turns(verbs, lengthMax, [...start, verb]);
}

/** Returns every story with at most this many verbs and a delete. User 0 syncs first. */
export function stories(lengthMax: number): Story[] {
  const all = [...turns(VERBS, lengthMax)];
  return all.flatMap((first) =>
    all
      .filter((second) => first.length > 0 && first.length + second.length <= lengthMax)
      .filter((second) => [...first, ...second].some((verb) => verb.startsWith('delete')))
      .map((second) => ({ turns: [first, second] as const })),
  );
}

export const textOf = ({ turns: [first, second] }: Story): string => `A: ${first.join(', ')}. B: ${second.join(', ')}.`;

export interface Outcome {
  /** Those of user 0 come first. */
  readonly steps: readonly Step[];
  readonly refused: ReadonlySet<Step>;
  readonly shown: ReadonlySet<string>;
  /** The rows that each device lists as not saved. */
  readonly listed: readonly [ReadonlySet<string>, ReadonlySet<string>];
}

/** Returns how the outcome breaks the law. */
export function violationsOf({ steps, refused, shown, listed }: Outcome): string[] {
  const accepted = steps.filter((step) => !refused.has(step));
  const isTakenBack = (step: Step): boolean =>
    accepted.some(
      (later) =>
        later.reverts === step ||
        (step.op === 'delete' &&
          later.op === 'restore' &&
          later.user === step.user &&
          steps.indexOf(later) > steps.indexOf(step) &&
          later.row === step.row &&
          !isTakenBack(later)),
    );
  const standing = accepted.filter((step) => step.op !== 'undo' && !isTakenBack(step));
  const removals = accepted.filter(
    (step) => (['delete', 'purge'].includes(step.op) && standing.includes(step)) || step.reverts?.op === 'insert',
  );
  const saved = new Map(FIRST_ROWS);
  for (const { op, row, parent } of accepted) if (op === 'insert') saved.set(row, parent === undefined ? [] : [parent]);

  /** Of concurrent moves, either may win. */
  const targetOf = ({ parent, reverts }: Step): string | undefined => parent ?? reverts?.view.rows.get('task')![0];
  const isMove = ({ op, reverts }: Step): boolean => (reverts?.op ?? op) === 'move';
  const isHandedBack = standing.some(({ user, op }) => user === 0 && op === 'purge') && listed[1].has('task');
  const movers = isHandedBack ? [0] : [0, 1];
  const lastMoves = movers.flatMap((user) => accepted.findLast((step) => step.user === user && isMove(step)) ?? []);
  const projects = lastMoves.length === 0 ? ['old'] : lastMoves.map((step) => targetOf(step)!);
  const takes = ({ row: deleted, view }: Step, row: string): boolean =>
    deleted === row || (row === 'task' && deleted !== 'old' && view.rows.get(row)?.[0] === deleted);
  const mayBeGone = (row: string, ignored?: Step): boolean =>
    removals.some((step) => step !== ignored && takes(step, row)) ||
    (row === 'task' ? projects : (saved.get(row) ?? [])).some((parent) => mayBeGone(parent, ignored));

  const found = [...saved.keys()].filter((row) => !shown.has(row) && !mayBeGone(row)).map((row) => `${row} is lost`);
  for (const step of steps) {
    const { user, op, row, reverts } = step;
    const earlier = steps.slice(0, steps.indexOf(step)).filter((each) => each.user === user);
    const move = earlier.findLast(isMove);
    const isEmptied = move && refused.has(move) && move.view.rows.get('task')![0] === row;
    if (op === 'delete' && isEmptied && !refused.has(step)) found.push(`the delete of ${row} stands without the move`);
    if (refused.has(step) && !listed[user].has(row)) found.push(`the refused ${op} of ${row} is not listed`);
    if (reverts?.op === 'delete' && refused.has(step) && !refused.has(reverts) && !mayBeGone(row, reverts))
      found.push(`the undo of the delete of ${row} is refused`);
  }
  for (const user of [0, 1] as const) {
    const own = steps.filter((step) => step.user === user);
    const isWork = ({ op, reverts }: Step): boolean =>
      ['insert', 'move', 'restore'].includes(op) || reverts?.op === 'delete';
    const hasLost = own.some((step) => refused.has(step) || (isWork(step) && !shown.has(step.row)));
    if (!hasLost && listed[user].size > 0) found.push(`${'AB'[user]} lists ${[...listed[user]].join()} without cause`);
  }
  return found;
}
