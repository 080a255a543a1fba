/** The operations that ask other members: enabling spaces, changing their copies, listing them, and deleting one. */
import { HearsayError } from '../../../crdts/errors/error.ts';
import {
  type Answer,
  type CopyCount,
  type HolderList,
  type Question,
  type RowDigest,
  ROWS_MAX,
} from '../protocol/spaces.ts';
import type { Done } from './contract.ts';
import type { Copies, CopiesParts } from './copies.ts';
import { sizeOf } from './copy-counts.ts';
import { mergeLists } from './holder-list.ts';
import { keyOfName } from './keys.ts';
import { isLaterChange } from './owners.ts';
import type { Peer } from './peer.ts';
import { ACCEPTED, REFUSED } from './peers.ts';

export interface NamesPage {
  /** In the byte order of their UTF-8. Deleted spaces are left out, so a page may be empty although more follow. */
  readonly names: readonly string[];
  /** The `after` for the next page, or null at the end. */
  readonly next: string | null;
}

interface Deletion {
  readonly name: string;
  readonly deadlineMs: number;
  readonly done: Done<readonly string[]>;
  retryMs: number;
}

export interface OperationsParts extends CopiesParts {
  readonly copies: Copies;
}

export class Operations {
  readonly #parts: OperationsParts;
  /** The member that this one has allowed to enable spaces, and until when. */
  #promised: { readonly node: string; readonly untilMs: number } | null = null;
  readonly #deletions = new Set<Deletion>();

  constructor(parts: OperationsParts) {
    this.#parts = parts;
  }

  /**
   * Asks each peer, and calls back with the answers by node. Those that are refused or missing are left out.
   * `silent` has the nodes whose link closed, or whose answer did not come in time.
   */
  #askAll(
    to: readonly Peer[],
    question: Parameters<CopiesParts['peers']['ask']>[1],
    done: (answers: Map<string, Answer>, silent: readonly string[]) => void,
  ): void {
    const answers = new Map<string, Answer>();
    const silent: string[] = [];
    let left = to.length;
    if (left === 0) return done(answers, silent);
    for (const peer of to)
      this.#parts.peers.ask(peer, question, (answer) => {
        if (answer === null) silent.push(peer.node);
        else if (answer.isAccepted) answers.set(peer.node, answer);
        if (--left === 0) done(answers, silent);
      });
  }

  // ---------------------------------------------------------------- enabling

  /**
   * Every member must agree, so that two members cannot both write the first holder lists. A refusal has
   * `facts.isUnanswered` if no member has objected. The caller may then repeat the call at once.
   */
  enable(copies: CopyCount, done: Done): void {
    const { context, owners, peers } = this.#parts;
    if (owners.copies !== null) return this.#confirm(copies, done);
    const others = owners.members.filter((node) => node !== context.node);
    const missing = others.filter((node) => peers.to(node) === undefined);
    if (missing.length > 0) return done(unanswered(missing));
    if (!this.#promise(context.node)) return done(refused(BUSY));
    this.#askAll(
      others.flatMap((node) => peers.to(node) ?? []),
      { type: 'propose' },
      (answers, silent) => {
        if (owners.copies !== null) return this.#confirm(copies, done);
        if (answers.size < others.length) {
          this.#promised = null;
          if (answers.size + silent.length === others.length) return done(unanswered(silent));
          return done(refused(BUSY, { missing: others.filter((node) => !answers.has(node)) }));
        }
        // List all members as participants (owners.ts) from the start. A member that knew only of itself and this one
        // would declare itself a holder of every slot.
        owners.merge({ copies, participants: others.map((node) => ({ node, version: 0, isDraining: false })) });
        this.#found(answers);
        context.afterDurable(() => done(null));
      },
    );
  }

  /**
   * Writes the first holder lists. A slot in which other members have restored rows starts with those members and this
   * one as pending holders. It then has no serving holder until one has fetched from all of them.
   */
  #found(answers: ReadonlyMap<string, Answer>): void {
    const { lists } = this.#parts;
    const restored = new Map<number, HolderList>();
    for (const [node, { slots = [] }] of answers)
      for (const slot of slots)
        restored.set(slot, mergeLists(restored.get(slot) ?? [], [{ node, version: 0, state: 'pending', noted: [] }]));
    for (const slot of lists.slots) {
      const others = restored.get(slot.number);
      lists.declare(slot, { state: others ? 'pending' : 'ready', noted: [] }, mergeLists(slot.list, others ?? []));
    }
  }

  #confirm(wanted: CopyCount, done: Done): void {
    const { copies, firstCopies } = this.#parts.owners;
    // A program that enables spaces at each start must still start after an operator has changed the number.
    if (wanted === copies || wanted === firstCopies) return this.#parts.context.afterDurable(() => done(null));
    done(
      refused(`They are already enabled with copies: ${copies}. To change that, run "hearsay spaces copies".`, {
        copies,
      }),
    );
  }

  /** A promise outlasts the question, so two members that propose at once cannot both succeed. */
  #promise(node: string): boolean {
    const { now, limits } = this.#parts.context;
    if (this.#promised !== null && this.#promised.node !== node && now.monoMs < this.#promised.untilMs) return false;
    this.#promised = { node, untilMs: now.monoMs + 2 * limits.stallMs };
    return true;
  }

  proposed(peer: Peer, { id }: Question): void {
    const { directory, lists, owners } = this.#parts;
    if (owners.copies !== null || !this.#promise(peer.node)) return peer.sendControl({ ...REFUSED, id });
    const slots = lists.slots.map(({ number }) => number).filter((number) => directory.counts[number] !== 0);
    peer.sendControl({ ...ACCEPTED, id, ...(slots.length > 0 && { slots }) });
  }

  // ---------------------------------------------------------------- changing the number of copies

  /** The change is safe whoever is down. The conditions keep it from blocking writes, or from being overruled later. */
  setCopies(copies: CopyCount, done: Done): void {
    const { context, owners, peers } = this.#parts;
    if (copies === owners.copies) return context.afterDurable(() => done(null));
    const refuse = (reason: string, missing: readonly string[]): void =>
      done(new HearsayError('SpacesRefused', `Cannot change the number of copies. ${reason}`, { missing }));
    const { members } = owners;
    const unannounced = members.filter((node) => owners.siteOf(node) === undefined);
    if (unannounced.length > 0)
      return refuse('Some members have not connected yet. Start or remove them.', unannounced);
    const missing = members.filter((node) => node !== context.node && !peers.isReachable(node));
    if (missing.length > 0 && sizeOf(copies) < sizeOf(owners.copies as CopyCount))
      return refuse('To lower it, every member must be connected. Start or remove the others.', missing);
    if (2 * missing.length >= members.length) return refuse('A majority of the members must be connected.', missing);
    owners.changeCopies(copies);
    context.afterDurable(() => done(null));
  }

  /** Whether every reachable member has stored the latest change that this one knows. */
  get isChangeKnown(): boolean {
    const { owners, peers } = this.#parts;
    return peers.all().every(({ node, change }) => !peers.isReachable(node) || !isLaterChange(owners.change, change));
  }

  // ---------------------------------------------------------------- listing

  /** Merges the directories of all reachable members. Fails unless they include a serving holder of every slot. */
  list(prefix: string, after: string, done: Done<NamesPage>): void {
    const { context, directory, lists, peers } = this.#parts;
    const reachable = peers.all().filter(({ node }) => peers.isReachable(node));
    this.#askAll(reachable, { type: 'ask-names', prefix, after }, (answers) => {
      const hasAnswered = (node: string): boolean => node === context.node || answers.has(node);
      const unlisted = lists.slots.filter(({ quorums }) => ![...(quorums?.serving ?? [])].some(hasAnswered));
      if (unlisted.length > 0) {
        const missing = [...new Set(unlisted.flatMap(({ quorums }) => [...(quorums?.serving ?? [])]))];
        const text = `Cannot list all spaces: no holder of ${unlisted.length} slots answered. Retry when they are back.`;
        return done(new HearsayError('QuorumNotReached', text, { missing }));
      }
      const own = directory.rows.named(prefix, after, ROWS_MAX);
      done(null, mergePages([own, ...Array.from(answers.values(), ({ rows }) => rows)]));
    });
  }

  askedNames(peer: Peer, { id, prefix, after }: Extract<Question, { type: 'ask-names' }>): void {
    const { context, directory } = this.#parts;
    const rows = directory.rows.named(prefix, after, ROWS_MAX);
    context.afterDurable(() => peer.sendControl({ ...ACCEPTED, id, rows }));
  }

  // ---------------------------------------------------------------- deleting

  /** Deletes the space here at once, and calls back with the holders once a write quorum has stored the deletion. */
  delete(name: string, deadlineMs: number, done: Done<readonly string[]>): void {
    this.#parts.copies.delete(name);
    this.#deletions.add({ name, deadlineMs, done, retryMs: 0 });
  }

  advance(): void {
    const { monoMs } = this.#parts.context.now;
    for (const deletion of this.#deletions) {
      if (monoMs >= deletion.deadlineMs) {
        const text = 'Too few holders confirmed the deletion in time. It is stored here and will replicate.';
        this.#deletions.delete(deletion);
        deletion.done(new HearsayError('QuorumNotReached', text, { space: deletion.name }));
      } else if (monoMs >= deletion.retryMs) this.#spread(deletion);
    }
  }

  #spread(deletion: Deletion): void {
    const { context, directory, lists, peers } = this.#parts;
    const slot = lists.of(deletion.name);
    const { quorums, list } = slot;
    deletion.retryMs = context.now.monoMs + context.limits.retryMs;
    if (quorums === null || !slot.isSettled) return;
    deletion.retryMs += 4 * context.limits.retryMs;
    const acknowledged = new Set<string>();
    const acknowledge = (node: string): void => {
      if (slot.list !== list || !quorums.isWritten('quorum', acknowledged.add(node))) return;
      if (this.#deletions.delete(deletion))
        deletion.done(
          null,
          [...acknowledged].filter((each) => quorums.listed.has(each)),
        );
    };
    context.afterDurable(() => acknowledge(context.node));
    const rows = [directory.deletionOf(deletion.name)];
    for (const peer of [...quorums.listed].flatMap((node) => peers.to(node) ?? []))
      peers.ask(peer, { type: 'offer', rows, ...slot.fence }, (answer) => {
        if (answer?.isAccepted === true) acknowledge(peer.node);
      });
  }

  nextMs(): number {
    let nextMs = Number.POSITIVE_INFINITY;
    for (const { deadlineMs, retryMs } of this.#deletions) nextMs = Math.min(nextMs, deadlineMs, retryMs);
    return nextMs;
  }
}

const BUSY = 'Another member is enabling them. Retry in half a minute.';

const refused = (reason: string, facts: Record<string, unknown> = {}): HearsayError =>
  new HearsayError('SpacesRefused', `Cannot enable spaces. ${reason}`, facts);

const unanswered = (missing: readonly string[]): HearsayError =>
  refused('Every member must be connected, and some did not answer in time. Start or remove them, and retry.', {
    missing,
    isUnanswered: true,
  });

const byKey = (a: string, b: string): number => (keyOfName(a) < keyOfName(b) ? -1 : 1);

/** A full page says nothing about later names, so the result ends where the first full page does. */
export function joinPages(pages: readonly (readonly RowDigest[])[]): { rows: RowDigest[]; next: string | null } {
  const [next = null] = pages.flatMap((rows) => rows[ROWS_MAX - 1]?.name ?? []).toSorted(byKey);
  return { rows: pages.flat().filter(({ name }) => next === null || name === next || byKey(name, next) < 0), next };
}

function mergePages(pages: readonly (readonly RowDigest[])[]): NamesPage {
  const { rows, next } = joinPages(pages);
  const names = new Set(rows.map(({ name }) => name));
  for (const { name, isDeleted } of rows) if (isDeleted) names.delete(name);
  return { names: [...names].toSorted(byKey), next };
}
