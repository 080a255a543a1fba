/**
 * What a replica may do in the model of reading.ts. A batch adds and removes entries, and batches arrive one at a time
 * in causal order. Replica 0 is the member, which may revert a batch as it arrives.
 */
import {
  type Addition,
  additionsTo,
  at,
  type Clock,
  coveredBy,
  coveredTotal,
  type Dot,
  type Entry,
  flagOf,
  has,
  isAddition,
  isBookkeeping,
  isMark,
  isSameBatch,
  KEYS,
  keysOf,
  type Link,
  type Mark,
  shareOf,
  type Store,
  viewOf,
  without,
} from './reading.ts';

/** Each is a departure from the design. The test says what it does, and which law it breaks. */
export type Switch =
  | 'erasesKeys'
  | 'deleteErases'
  | 'markSeesHidden'
  | 'markSkipsCovered'
  | 'markHasNoTotals'
  | 'childrenHaveNoTotals'
  | 'reservesIds'
  | 'reservesValues'
  | 'insertErases'
  | 'insertExtendsChain'
  | 'numbersGenerations'
  | 'replacesCovered'
  | 'onlyLeavesList'
  | 'dismissesEarly'
  | 'restoresLate'
  | 'purgeDoesNotWait'
  | 'purgesAll'
  | 'purgeForgetsTotals'
  | 'checksOnlyWrittenRow'
  | 'checksNoMoves';

/** The totals that a batch's reset tombstones list, by chain. */
type Resets = readonly (readonly [chain: string, total: number])[];

export interface Batch extends Dot {
  readonly past: Clock;
  readonly kind: string;
  readonly adds: Store;
  readonly removes: Store;
  readonly resets: Resets;
  /** Only the laws read these: the entries that a user or a refusal has ended, and the deletes that a user has asked for. */
  readonly ends: Store;
  readonly deletes: readonly Mark[];
}

/** Its fields are replaced, never changed, so a shallow copy is a snapshot. */
export interface Replica {
  readonly me: number;
  readonly switches: ReadonlySet<Switch>;
  clock: Clock;
  /** By replica: the marks that it holds and restores no more, because their retention is over there. */
  closed: readonly Clock[];
  store: Store;
  log: readonly Batch[];
}

export type Action = readonly [kind: string, subject: string, run: (r: Replica) => void];

type Draft = Omit<Entry, 'by' | 'n' | 'time'>;

/** By the first letter of a key. */
const PARENTS: Record<string, string> = { t: 'p', c: 't' };

// ---------------------------------------------------------------- batches

function apply(r: Replica, batch: Batch): void {
  r.store = [...without(r.store, batch.removes), ...batch.adds];
  r.clock = r.clock.with(batch.by, batch.n);
  r.log = [...r.log, batch];
  if (batch.kind === 'close') r.closed = r.closed.with(batch.by, batch.past);
}

const totalsIn = (entries: Store): Resets =>
  entries.flatMap(({ chain, total }) => (chain === undefined ? [] : [[chain, total!] as const]));

/** A copy of an entry keeps its time. */
function emit(r: Replica, kind: string, drafts: readonly Draft[], removes: Store = [], more?: Partial<Batch>): void {
  const dot = { by: r.me, n: r.clock[r.me]! + 1 };
  const adds = drafts.map((draft) => ({ time: r.log.length, ...draft, ...dot }));
  const [resets, deletes] = [totalsIn(removes), adds.filter(isMark)];
  apply(r, { ...dot, past: r.clock, kind, adds, removes, resets, ends: removes, deletes, ...more });
}

/** Returns the last entry of each chain that the replica has heard of. */
export const headsOf = ({ log }: Replica): Entry[] => [
  ...new Map(log.flatMap(({ adds }) => adds.filter(({ chain }) => chain)).map((each) => [each.chain, each])).values(),
];

/** A purge resets a chain as far as the marks cover it. Otherwise a late addition would bring back the whole total. */
function resetsFor(r: Replica, marks: readonly Mark[], key?: string): Resets {
  const heads = headsOf(r).filter((head) => key === undefined || head.key === key);
  const forgets = r.switches.has('purgeForgetsTotals');
  return marks.flatMap((mark) =>
    heads.map(
      (head) => [head.chain!, coveredTotal(r.store, forgets ? { ...mark, totals: new Map() } : mark, head)] as const,
    ),
  );
}

// ---------------------------------------------------------------- inserts and updates

/** An addition extends its author's newest chain, also one that is covered. Only an insert starts a new one. */
function addition(r: Replica, draft: Draft, startsChain = false): Draft {
  const own = at(r.store, draft.key, draft.field).find(
    ({ by, generation }) => by === r.me && generation === draft.generation,
  );
  const last = startsChain ? undefined : own;
  const chain = last?.chain ?? `${draft.field} ${r.me}.${r.clock[r.me]! + 1}`;
  return { ...draft, chain, total: (last?.total ?? 0) + Number(draft.value) };
}

/** A write replaces only uncovered values. */
export function write(r: Replica, key: string, field: string, value: unknown): void {
  const { uncovered } = viewOf(r.store);
  const draft = { key, field, value, meantFor: at(uncovered, key, 'id') };
  if (field === 'count') return emit(r, 'add', [addition(r, draft)]);
  const ends = at(uncovered, key, field);
  const removes = r.switches.has('replacesCovered') ? at(r.store, key, field) : ends;
  emit(r, field === 'parent' ? 'move' : 'update', [draft], removes, { ends });
}

/** It does not write the flag again. A gift is of one item, and its value is the receiver. */
export function changeStock(r: Replica, flag: Entry, field: 'added' | 'taken' | 'given', value: number): void {
  const { key, generation } = flag;
  const meantFor = at(r.store, key, 'id').filter((id) => isSameBatch(id, flag));
  const draft = { key, field, value, generation: generation!, meantFor };
  emit(r, 'stock', [field === 'added' ? addition(r, draft) : draft]);
}

/** An insert only adds. It leaves the marks, what they cover, and the hidden writes that they do not cover. */
export function insert(r: Replica, key: string, values: Record<string, unknown>): void {
  const generation = r.switches.has('numbersGenerations')
    ? String(1 + Math.max(0, ...at(r.store, key).map((entry) => Number(entry.generation ?? 0))))
    : `${r.me}.${r.clock[r.me]! + 1}`;
  const drafts = Object.entries({ id: key, ...values }).flatMap(([field, value]): Draft[] => {
    if (field === 'count') return [addition(r, { key, field, value }, !r.switches.has('insertExtendsChain'))];
    if (field !== 'stock') return [{ key, field, value }];
    return [{ key, field, value: '', generation }, addition(r, { key, field: 'added', value, generation })];
  });
  emit(r, 'insert', drafts, r.switches.has('insertErases') ? at(r.store, key) : [], { ends: [] });
}

export function isFree({ store, switches }: Replica, key: string): boolean {
  return switches.has('reservesIds') ? at(store, key, 'id').length === 0 : !viewOf(store).keys.includes(key);
}

export function isCodeFree({ store, switches }: Replica, code: string): boolean {
  if (switches.has('reservesValues')) return !store.some(({ field, value }) => field === 'code' && value === code);
  return KEYS.every((key) => viewOf(store).codeOf(key) !== code);
}

// ---------------------------------------------------------------- deletes and purges

/** A delete marks what the row and its children show. The undo of an insert passes only the entries of that. */
function remove(r: Replica, key: string, only?: Store): void {
  const view = viewOf(r.store);
  const is = (name: Switch): boolean => r.switches.has(name);
  const showed = only ?? view.current.filter((entry) => view.lives(entry.key, key));
  const keys = KEYS.filter((each) => each === key || (!only && view.lives(each, key)));
  const links = keys
    .filter((each) => each !== key)
    .map((each): Link => ({ key: each, parent: view.parentOf(each)!, references: at(view.uncovered, each, 'parent') }));
  const covered = only || is('markSkipsCovered') ? [] : view.covered.filter((entry) => keys.includes(entry.key));
  const knew = r.store.filter((entry) => showed.includes(entry) || covered.includes(entry));
  const seen = is('markSeesHidden') ? [...knew, ...without(view.uncovered, view.shown)] : knew;
  const counted = is('markHasNoTotals') ? [] : is('childrenHaveNoTotals') ? at(knew, key).reverse() : knew;
  const mark = {
    key,
    field: '~trashed',
    value: '',
    name: `${r.me}.${r.clock[r.me]! + 1}`,
    seen,
    links,
    totals: new Map(totalsIn(counted)),
    showed,
    knew,
  };
  if (is('deleteErases')) emit(r, 'delete', [], showed, { ends: [], deletes: [{ ...mark, by: r.me, n: 0, time: 0 }] });
  else emit(r, 'delete', [mark]);
}

/** An explicit purge erases the row's covered values, and makes its marks final. Its children wait for `expire`. */
function purge(r: Replica, key: string): void {
  const marks = at(viewOf(r.store).marks, key);
  const erased = marks.flatMap((mark) => at(coveredBy(r.store, mark), key));
  const finals = marks.map((mark) => ({ ...mark, isFinal: true }));
  emit(r, 'purge', finals, [...marks, ...erased], { ends: [], resets: resetsFor(r, marks, key) });
}

/** A mark is due once every replica has closed it. */
function dueMarks({ store, closed, me, switches }: Replica): Mark[] {
  const clocks = switches.has('purgeDoesNotWait') ? [closed[me]!] : closed;
  return viewOf(store).marks.filter((mark) => clocks.every((clock) => has(clock, mark)));
}

/** An addition that a concurrent restore or purge has left behind. */
const strayAdditions = ({ store }: Replica): Entry[] =>
  store.filter((entry) => isAddition(entry) && !viewOf(store).marks.some(({ name }) => name === entry.to));

function expire(r: Replica): void {
  const due = dueMarks(r);
  const erased = due.flatMap((mark) =>
    r.switches.has('purgesAll') ? keysOf(r.store, mark).flatMap((key) => at(r.store, key)) : coveredBy(r.store, mark),
  );
  emit(r, 'expire', [], [...due, ...erased, ...strayAdditions(r)], { ends: [], resets: resetsFor(r, due) });
}

function hiddenOwn({ store, me, switches }: Replica): Entry[] {
  const { uncovered, shown } = viewOf(store);
  return switches.has('onlyLeavesList') && me === 0 ? [] : without(uncovered, shown).filter(({ by }) => by === me);
}

export const unsavedOf = (r: Replica): Entry[] => hiddenOwn(r).filter((entry) => !isBookkeeping(entry));

// ---------------------------------------------------------------- receiving

/**
 * Whether a unique value would be shown twice. A restore counts with its children, and so does a move, which may take
 * a row out of a deleted parent. An insert counts only with its own value, so that a late write cannot block an id.
 */
function takesValue(r: Replica, batch: Pick<Batch, 'kind' | 'adds' | 'removes'>): boolean {
  const { kind, adds, removes } = batch;
  if (!/^(insert|update|restore|move)$/.test(kind) || (kind === 'move' && r.switches.has('checksNoMoves')))
    return false;
  if (kind === 'insert' && !adds.some(({ field }) => field === 'code')) return false;
  if (r.switches.has('checksOnlyWrittenRow') && !adds[0]!.key.startsWith('tasks')) return false;
  return !viewOf(r.store).hasDuplicate && viewOf([...without(r.store, removes), ...adds]).hasDuplicate;
}

/** The member writes what the batch has removed again, with new dots. */
function refuse(r: Replica, batch: Batch): void {
  const copies = r.store.filter((entry) => batch.removes.includes(entry)).map((entry) => ({ ...entry, meantFor: [] }));
  apply(r, batch);
  emit(r, 'revert', copies, batch.adds);
}

const receive = (r: Replica, batch: Batch): void => (r.me === 0 && takesValue(r, batch) ? refuse : apply)(r, batch);

export function pull(r: Replica, from: Replica): void {
  for (const batch of from.log) if (!has(r.clock, batch)) receive(r, batch);
  if (!r.switches.has('deleteErases')) return;
  const leftovers = r.store.filter(({ key }) => at(r.store, key, 'id').length === 0);
  emit(r, 'sweep', [], leftovers, { ends: [] });
}

/** The next batch of each origin, once `r` has its past. The member may refuse any delete, restore or move. */
export function arrivals(r: Replica, from: Replica): Action[] {
  const next = from.log.filter((batch) => !has(r.clock, batch) && batch.past.every((n, by) => n <= r.clock[by]!));
  const mayRefuse = r.me === 0 && !r.switches.has('deleteErases');
  const refusable = next.filter(({ kind }) => mayRefuse && /^(delete|restore|move)$/.test(kind));
  return [
    ...next.map((batch): Action => ['gets', `${batch.by}.${batch.n}`, (r) => receive(r, batch)]),
    ...refusable.map((batch): Action => ['refuses', `${batch.by}.${batch.n}`, (r) => refuse(r, batch)]),
  ];
}

// ---------------------------------------------------------------- all that a replica can do now

export function actionsOf(r: Replica): Action[] {
  const { keys } = viewOf(r.store);
  const actions: Action[] = [
    ['close', '', (r) => emit(r, 'close', [])],
    ...KEYS.filter((key) => isFree(r, key)).flatMap((key) => insertsOf(r, key)),
    ...keys.flatMap((key) => [...updatesOf(r, key), ...deletesOf(r, key)]),
    ...without(KEYS, keys).flatMap((key) => actionsInTrash(r, key)),
    ...hiddenOwn(r).flatMap((entry) => dismissalsOf(r, entry)),
  ];
  return dueMarks(r).length + strayAdditions(r).length > 0 ? [...actions, ['expire', '', expire]] : actions;
}

const isGone = (r: Replica, key: string): boolean => at(r.store, key, 'id').length === 0;
const parentsFor = (r: Replica, key: string): string[] =>
  viewOf(r.store).keys.filter((parent) => parent[0] === PARENTS[key[0]!]);

/** A replica refuses its own write if that would show a unique value twice. */
function unlessDuplicate(r: Replica, action: Action): Action[] {
  const trial = { ...r };
  action[2](trial);
  return takesValue(r, trial.log.at(-1)!) ? [] : [action];
}

const movesOf = (r: Replica, kind: string, key: string): Action[] =>
  without(parentsFor(r, key), [viewOf(r.store).parentOf(key)]).flatMap((parent) =>
    unlessDuplicate(r, [kind, key, (r) => write(r, key, 'parent', parent)]),
  );

/** Comments are like links: two inserts of one are equal. */
function insertsOf(r: Replica, key: string): Action[] {
  const values = key[0] === 'c' ? { name: 'link' } : { name: r.me, count: 3, stock: 2 };
  const codes = key[0] === 't' && isCodeFree(r, 'x') ? [{}, { code: 'x' }] : [{}];
  const places = key[0] === 'p' ? [{}] : parentsFor(r, key).map((parent) => ({ parent }));
  return places.flatMap((place) =>
    codes.map((code): Action => ['insert', key, (r) => insert(r, key, { ...values, ...code, ...place })]),
  );
}

function updatesOf(r: Replica, key: string): Action[] {
  const value = r.clock[r.me]! + 1;
  const codes = key[0] !== 't' ? [] : isCodeFree(r, 'x') ? ['x'] : [key];
  const stockChanges = (flag: Entry): Action[] => [
    ['deliver', key, (r) => changeStock(r, flag, 'added', value)],
    ...(shareOf(r.store, flag, r.me) > 0 ? spendingsOf(flag) : []),
  ];
  return [
    ['update', key, (r) => write(r, key, 'name', value)],
    ['add', key, (r) => write(r, key, 'count', value)],
    ['attach', key, (r) => write(r, key, 'photo', value)],
    ...codes.map((code): Action => ['recode', key, (r) => write(r, key, 'code', code)]),
    ...at(viewOf(r.store).shown, key, 'stock').flatMap(stockChanges),
    ...movesOf(r, 'move', key),
  ];
}

const spendingsOf = (flag: Entry): Action[] => [
  ['take', flag.key, (r) => changeStock(r, flag, 'taken', shareOf(r.store, flag, r.me))],
  ['give', flag.key, (r) => changeStock(r, flag, 'given', (r.me + 1) % 3)],
];

function deletesOf(r: Replica, key: string): Action[] {
  const { shown, marks } = viewOf(r.store);
  const stored = at(r.store, key);
  const ownInserts = at(shown, key, 'id')
    .filter(({ by }) => by === r.me)
    .map((id) => shown.filter((entry) => isSameBatch(entry, id)));
  const erasing: Action = ['erase', key, (r) => emit(r, 'erase', [], stored, { ends: without(stored, marks) })];
  return [
    ['delete', key, (r) => remove(r, key)],
    ...ownInserts.map((entries): Action => ['uninsert', key, (r) => remove(r, key, entries)]),
    ...(r.switches.has('erasesKeys') ? [erasing] : []),
  ];
}

/** Returns the marks that cover the `id` which was deleted last. A mark also lists what was covered before, so the first one counts. */
function marksOfLastRow(store: Store, key: string): Mark[] {
  const marks = at(viewOf(store).marks, key);
  const timeOf = (some: readonly Mark[]): number => some.at(-1)?.time ?? -1;
  return at(store, key, 'id')
    .map((id) => marks.filter((mark) => coveredBy(store, mark).includes(id)))
    .sort((a, b) => timeOf(b) - timeOf(a) || a.length - b.length)[0]!;
}

/** `restore` removes the marks of the row that was deleted last, and an undo removes its own mark. */
function actionsInTrash(r: Replica, key: string): Action[] {
  const marks = at(viewOf(r.store).marks, key);
  if (marks.length === 0 || isGone(r, key)) return [];
  const isOpen = (mark: Mark): boolean =>
    !mark.isFinal && (r.switches.has('restoresLate') || !has(r.closed[r.me]!, mark));
  const last = marksOfLastRow(r.store, key);
  const undone = marks.filter((mark) => mark.by === r.me && mark !== last[0]).map((mark) => [mark]);
  const restores = [last, ...undone]
    .filter((some) => some.every(isOpen) && viewOf(without(r.store, some)).keys.includes(key))
    .flatMap((some) =>
      unlessDuplicate(r, [
        'restore',
        key,
        (r) =>
          emit(
            r,
            'restore',
            [{ key, field: '~trashed', value: '' }],
            [...some, ...some.flatMap((mark) => additionsTo(r.store, mark))],
          ),
      ]),
    );
  return [...restores, ['purge', key, (r) => purge(r, key)]];
}

/** While a row or a generation can return, dismissed work joins the delete that hides it. A chain goes as a whole. */
function dismissalsOf(r: Replica, entry: Entry): Action[] {
  const { key, chain, generation } = entry;
  const view = viewOf(r.store);
  const isLost = isGone(r, key) || (generation !== undefined && flagOf(r.store, entry) === undefined);
  const erased = chain === undefined ? [entry] : r.store.filter((each) => each.chain === chain);
  if (isLost || r.switches.has('dismissesEarly')) return [['dismiss', key, (r) => emit(r, 'dismiss', [], erased)]];
  const anchor =
    generation === undefined || flagOf(view.uncovered, entry) ? at(r.store, key, 'id')[0]! : flagOf(r.store, entry)!;
  const mark =
    view.lives(key, key) && anchor.field === 'id'
      ? undefined
      : view.marks.findLast((each) => coveredBy(r.store, each).includes(anchor));
  if (mark !== undefined) {
    const addition: Omit<Addition, keyof Dot | 'time'> = {
      key,
      field: '~dismissed',
      value: '',
      to: mark.name,
      dismissed: erased,
    };
    return [['dismiss', key, (r) => emit(r, 'dismiss', [addition], [], { ends: without(erased, view.covered) })]];
  }
  if (entry !== view.referenceOf(key) || !isGone(r, entry.value as string) || !view.lives(key, key)) return [];
  return [['dismiss', key, (r) => remove(r, key)], ...movesOf(r, 'rescue', key)];
}
