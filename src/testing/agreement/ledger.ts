/**
 * Checks that all answers and views of a run fit one history of the table. It uses their revisions, so it notices a
 * fault sooner than linearizability.ts, which sees only values and times.
 *
 * The *table* has a row for each agreed key, lease and job (src/core/protocol/agreement.ts). A *revision* numbers a
 * state of the table, and the *version* of a row is the revision of its last change. Each recovery begins a new
 * *epoch*, whose revisions start at its number times `EPOCH_REVISIONS` (src/core/agreement/terms.ts).
 */
import type { AgreedRow, AgreementRequest, Answer, Operation, Outcome, RowId } from '../../core/protocol/agreement.ts';
import { failure } from '../kit/failure.ts';
import type { Timeline } from '../kit/timeline.ts';

export const epochOf = (revision: number): number => Math.floor(revision / 2 ** 40);

export const rowName = ({ kind, name, job }: RowId): string => `${kind} ${name}${job === undefined ? '' : `/${job}`}`;

/** A row as it was at a revision. Version 0 is an absent row. */
interface Sighting {
  readonly revision: number;
  readonly version: number;
  readonly source: string;
}

function describe(operation: Operation): string {
  return JSON.stringify(operation, (_, field: unknown) => (field instanceof Uint8Array ? `${field.length} B` : field));
}

function contentOf(row: AgreedRow): string {
  if (row.kind === 'lease') return `${row.owner} ${row.token}`;
  let hash = 0;
  for (const byte of row.value) hash = (Math.imul(hash, 31) + byte) | 0;
  return row.kind === 'key' ? `${hash}` : `${hash} ${row.state} ${row.attempts} ${row.token}`;
}

export class Ledger {
  /** Set while separate bootstraps exist, whose revisions say nothing about each other. Nothing is checked then. */
  hasIslands = false;
  /** Called with each view that is newer than all before it. */
  onDecided: (revision: number, rows: ReadonlyMap<string, AgreedRow>) => void = () => {};
  readonly #timeline: Timeline;
  /** By epoch, the highest revision that an answer or a view has shown. */
  readonly #newest: number[] = [];
  /** By request id: `#newest` at its first try and the revision of its outcome. */
  readonly #requests = new Map<string, { readonly newest: readonly number[]; revision?: number }>();
  readonly #owners = new Map<number, string>();
  readonly #views = new Map<number, ReadonlyMap<string, AgreedRow>>();
  readonly #sightings = new Map<string, Sighting[]>();
  readonly #contents = new Map<string, string>();
  /** The keys that a request has tried to delete. */
  readonly #deleted = new Set<string>();
  readonly #claims: { readonly revision: number; readonly name: string; readonly added: number }[] = [];

  /** By job, the tokens of its claims. */
  readonly #tokens = new Map<string, number[]>();
  readonly #acks: { readonly name: string; readonly token: number; readonly revision: number }[] = [];

  constructor(timeline: Timeline) {
    this.#timeline = timeline;
  }

  /** Records a try. Returns the function that checks its answer. */
  submitted({ id, operation }: AgreementRequest): (answer: Answer, node: string) => void {
    const known = this.#requests.get(id) ?? { newest: [...this.#newest] };
    this.#requests.set(id, known);
    if (operation.type === 'put' && operation.value === null) this.#deleted.add(`key ${operation.name}`);
    return (answer, node) => {
      this.#timeline.count(`answers: ${answer.type === 'refused' ? answer.code : answer.type}`);
      if (answer.type !== 'outcome' || this.hasIslands) return;
      const { revision, isDone } = answer;
      const text = `${describe(operation)} at revision ${revision}`;
      this.#timeline.note(`${node} answers ${text}: ${isDone ? 'done' : 'not done'}`);
      if (revision <= (known.newest[epochOf(revision)] ?? 0))
        failure('StaleAnswer', `${node} answered ${text}, but a later revision was known before the request.`);
      if ((this.#owners.get(revision) ?? id) !== id)
        failure('TwoHistories', `${node} answered ${text}, but another request has that revision.`);
      this.#owners.set(revision, id);
      if (operation.type !== 'read' && (known.revision ??= revision) !== revision)
        failure('ExecutedTwice', `${node} answered ${text}, but it was executed at revision ${known.revision}.`);
      this.#reached(revision);
      this.#checkOutcome(operation, answer, `the answer to ${text}`);
    };
  }

  viewed(node: string, revision: number, rows: ReadonlyMap<string, AgreedRow>): void {
    if (this.hasIslands) return;
    const earlier = this.#views.get(revision);
    if (earlier !== undefined) {
      const isSame = ([name, row]: [string, AgreedRow]): boolean => earlier.get(name)?.version === row.version;
      if (earlier.size !== rows.size || ![...rows].every(isSame))
        failure('TwoHistories', `The view of ${node} differs from another view of revision ${revision}.`);
      return;
    }
    this.#views.set(revision, new Map(rows));
    for (const [name, row] of rows) this.#observe(name, revision, row, `the view of ${node} at revision ${revision}`);
    if (revision < (this.#newest[epochOf(revision)] ?? 0)) return;
    this.#reached(revision);
    this.onDecided(revision, rows);
  }

  viewAt(revision: number): ReadonlyMap<string, AgreedRow> | undefined {
    return this.#views.get(revision);
  }

  /** The first revision from `from` on at which a member's view had this version of the row. */
  firstViewWith(name: string, version: number, from: number): number | null {
    const fits = (revision: number): boolean => (this.#views.get(revision)?.get(name)?.version ?? 0) === version;
    if (this.#views.has(from) && fits(from)) return from;
    const found = [...this.#views.keys()].filter((revision) => revision >= from && fits(revision));
    return found.length === 0 ? null : Math.min(...found);
  }

  /** Checks the contents of a row that a leaf shows. */
  shown(row: AgreedRow, source: string): void {
    this.#observe(rowName(row), row.version, row, source);
  }

  /** The checks that need the whole run. */
  finish(): void {
    const views = [...this.#views].sort(([a], [b]) => a - b);
    for (const [name, sightings] of this.#sightings) {
      const first = Math.min(...sightings.map(({ version }) => version || Infinity));
      const isLasting = name.startsWith('key ') && !this.#deleted.has(name);
      const last = isLasting ? Infinity : Math.max(...sightings.map(({ revision }) => revision));
      for (const [revision, rows] of views)
        if (revision >= first && revision <= last && !rows.has(name))
          sightings.push({ revision, version: 0, source: `the view at revision ${revision}` });
      sightings.sort((a, b) => a.revision - b.revision);
      for (const [i, later] of sightings.entries()) {
        const earlier = sightings[i - 1];
        if (earlier === undefined || earlier.version === later.version) continue;
        const mayBeGone = isLasting
          ? epochOf(later.revision) > epochOf(earlier.revision)
          : later.revision > earlier.revision;
        if (later.version === 0 ? mayBeGone : later.version > earlier.revision) continue;
        const textOf = ({ version, source }: Sighting): string =>
          `${version ? `version ${version}` : 'absent'} in ${source}`;
        failure('TwoHistories', `The ${name} is ${textOf(earlier)}, but ${textOf(later)}.`);
      }
    }
    for (const { name, token, revision } of this.#acks) {
      const later = this.#tokens.get(name)?.find((each) => each > token && each < revision);
      if (later !== undefined)
        failure('TokenMisjudged', `The ${name} was finished with token ${token} after the claim with token ${later}.`);
    }
    for (const { revision, name, added } of this.#claims) {
      // A job that is ready and unchanged since before the claim was ready at the claim.
      for (const row of views.find(([later]) => later >= revision)?.[1].values() ?? [])
        if (
          row.kind === 'job' &&
          row.name === name &&
          row.state === 'ready' &&
          row.version < revision &&
          row.added < added
        )
          failure('JobSkipped', `The claim at revision ${revision} skipped the older ready ${rowName(row)}.`);
    }
  }

  #reached(revision: number): void {
    this.#newest[epochOf(revision)] = Math.max(this.#newest[epochOf(revision)] ?? 0, revision);
  }

  #checkOutcome(operation: Operation, { isDone, revision, row }: Outcome, source: string): void {
    // A repeated request gets the row of a later revision.
    if (row !== null) this.#observe(rowName(row), Math.max(revision, row.version), row, source);
    else if (operation.type === 'read') this.#observe(rowName(operation), revision, null, source);
    if (operation.type === 'claim' && (!isDone || row?.kind === 'job'))
      this.#claims.push({
        revision,
        name: operation.name,
        added: isDone && row?.kind === 'job' ? row.added : Infinity,
      });
    if (!isDone) return;
    if (operation.type === 'ack')
      this.#acks.push({ name: rowName({ kind: 'job', ...operation }), token: operation.token, revision });
    if ('token' in operation && epochOf(operation.token) !== epochOf(revision))
      failure('TokenMisjudged', `A token of another epoch was accepted in ${source}.`);
    if ('token' in operation && row !== null && row.kind !== 'key' && row.version === revision && row.token > 0)
      if (row.token !== operation.token) failure('TokenMisjudged', `The token is ${row.token} in ${source}.`);
  }

  #observe(name: string, revision: number, row: AgreedRow | null, source: string): void {
    const version = row?.version ?? 0;
    const sightings = this.#sightings.get(name) ?? [];
    this.#sightings.set(name, sightings);
    sightings.push({ revision, version, source });
    if (row === null) return;
    if (epochOf(version) !== epochOf(revision))
      failure('VersionRepeats', `The ${name} has the version ${version} of another epoch in ${source}.`);
    if (row.kind === 'job' && row.attempts > row.attemptsMax)
      failure('TooManyAttempts', `The ${name} has ${row.attempts} of ${row.attemptsMax} attempts in ${source}.`);
    if (row.kind === 'job' && row.token === version)
      this.#tokens.set(name, [...(this.#tokens.get(name) ?? []), version]);
    const [id, content] = [`${name} ${version}`, contentOf(row)];
    if ((this.#contents.get(id) ?? content) !== content)
      failure('VersionRepeats', `Version ${version} of the ${name} has other contents in ${source} than before.`);
    this.#contents.set(id, content);
  }
}
