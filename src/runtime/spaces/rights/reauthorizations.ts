/**
 * Tells every member to ask `authorize` again. A call writes a system record that names the user, the space or both. It
 * replicates like a revocation, so it also reaches a member that is partitioned now. The deletion of a space
 * writes one too, because only its holders learn of it otherwise.
 *
 * A record outlives every answer that was cached before it, and then expires. There is one per user and space.
 */
import { decodeUtf8, encodeUtf8, fromByteString, toByteString } from '../../../../crdts/encoding/bytes.ts';
import type { Engine } from '../../../../crdts/engine/engine.ts';
import { hasCode } from '../../../../crdts/errors/error.ts';
import { endOfPrefix, type Path } from '../../../../crdts/encoding/path.ts';
import { ofKind, type StoredRecord } from '../../../../crdts/records/record.ts';
import { setRegister } from '../../../../crdts/types/register.ts';
import { REVOKED } from '../../../core/cluster/revocations.ts';
import type { Node } from '../../node/node.ts';
import type { Write } from '../../node/write.ts';
import type { ReauthorizeOptions } from './authorize.ts';

/**
 * Followed by the user, a line feed and the space. Neither contains a control character, and empty means all. The paths
 * are stored, and members of other releases read them, so this format must not change.
 */
const ASK: Path = `${REVOKED}ask:`;

/** The longest time for which an answer may be cached. */
export const CACHE_MS_MAX = 3_600_000;
/** The second hour allows for wall clocks that differ. */
const RECORD_MS = 2 * CACHE_MS_MAX;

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
    const path = ASK + toByteString(encodeUtf8(`${user}\n${space}`));
    return this.#node.write([setRegister(path, true, Date.now() + RECORD_MS)]);
  }

  /** Returns the calls that are new in a batch. `paths` is null if the batch changed too many to list. */
  changed(paths: readonly Path[] | null): ReauthorizeOptions[] {
    try {
      const stored = paths ?? Array.from(this.#engine.records(ASK, endOfPrefix(ASK)), ([path]) => path);
      const own = new Set([...stored.filter((path) => path.startsWith(ASK)), ...(paths ? [] : this.#seen.keys())]);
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
  const [user, space] = decodeUtf8(fromByteString(path.slice(ASK.length))).split('\n');
  return { user: user || undefined, space: space || undefined };
}
