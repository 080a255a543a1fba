/**
 * Tells every member to ask `authorize` again. A call writes a system record that names the user, the space or both. It
 * replicates like a revocation, so it also reaches a member that is partitioned now. The deletion of a space
 * writes one too, because only its holders learn of it otherwise.
 *
 * A record outlives every answer that was cached before it, and then expires. There is one per user and space. One that names
 * a user stays as long as a revocation, because devices carry it through a restore (src/core/cluster/rights-changes.ts).
 */
import type { Engine } from '../../../../crdts/engine/engine.ts';
import { hasCode } from '../../../../crdts/errors/error.ts';
import { endOfPrefix, type Path } from '../../../../crdts/encoding/path.ts';
import { ofKind, type StoredRecord } from '../../../../crdts/records/record.ts';
import { setRegister } from '../../../../crdts/types/register.ts';
import { REVOCATION_MS } from '../../../core/cluster/revocations.ts';
import { ASK, DOUBTS, hasDoubts, pathOfRight, settle, whoseRight } from '../../../core/cluster/rights-changes.ts';
import type { Node } from '../../node/node.ts';
import type { Write } from '../../node/write.ts';
import type { ReauthorizeOptions } from './authorize.ts';

/** The longest time for which an answer may be cached. */
export const CACHE_MS_MAX = 3_600_000;
/** The second hour allows for wall clocks that differ. */
const RECORD_MS = 2 * CACHE_MS_MAX;

const PREFIXES = [ASK, DOUBTS];

export class Reauthorizations {
  readonly #node: Node;
  readonly #engine: Engine;
  /** The dots of each record that `changed` has returned. */
  readonly #seen = new Map<Path, string>();

  constructor(node: Node) {
    this.#node = node;
    this.#engine = node.subject().engine;
  }

  write({ user = '', space = '' }: ReauthorizeOptions): Write {
    const expires = Date.now() + (user === '' ? RECORD_MS : REVOCATION_MS);
    const settled = space !== '' && hasDoubts(this.#engine, user) ? [settle({ user, space })] : [];
    return this.#node.write([setRegister(pathOfRight(ASK, { user, space }), true, expires), ...settled]);
  }

  /** Returns the calls that are new in a batch. A new doubt counts as one. `paths` is null if the batch changed too many to list. */
  changed(paths: readonly Path[] | null): ReauthorizeOptions[] {
    try {
      const stored =
        paths ??
        PREFIXES.flatMap((prefix) => Array.from(this.#engine.records(prefix, endOfPrefix(prefix)), ([path]) => path));
      const own = new Set([
        ...stored.filter((path) => PREFIXES.some((prefix) => path.startsWith(prefix))),
        ...(paths ? [] : this.#seen.keys()),
      ]);
      return [...own].filter((path) => this.#isNew(path, this.#engine.read(path))).map(callOf);
    } catch (error) {
      // A record that cannot be read may concern anyone.
      if (hasCode(error, ['RecordDamaged', 'Malformed'])) return [{}];
      throw error;
    }
  }

  #isNew(path: Path, { entries }: StoredRecord): boolean {
    const before = this.#seen.get(path);
    const dots = ofKind(entries, 'live')
      .map(({ actor, n }) => `${actor}:${n}`)
      .join();
    if (dots === '') this.#seen.delete(path);
    else this.#seen.set(path, dots);
    return dots !== '' && dots !== before;
  }
}

function callOf(path: Path): ReauthorizeOptions {
  const { user, space } = whoseRight(path.startsWith(ASK) ? ASK : DOUBTS, path);
  return { user: user || undefined, space: space || undefined };
}
