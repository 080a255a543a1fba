/**
 * A system record which says that this cluster uses `authorize`. A member that was started without the function finds it,
 * and then reports that it cannot decide a user's right. Without the record, it would refuse the user for good, and
 * devices would withhold their writes.
 *
 * Members that have the function renew the record. So it expires a week after the last of them has stopped.
 */
import { HearsayError } from '../../../../crdts/errors/error.ts';
import type { Path } from '../../../../crdts/encoding/path.ts';
import { expiryOf } from '../../../../crdts/records/record.ts';
import { setRegister } from '../../../../crdts/types/register.ts';
import { REVOKED } from '../../../core/cluster/revocations.ts';
import type { Node } from '../../node/node.ts';

/**
 * The path is stored and replicated, so it must not change. It shares its prefix with the revocations of tokens
 * (revocations.ts). A token id is hexadecimal, so it cannot collide with this path.
 */
const MARKER: Path = `${REVOKED}app`;

const DAY_MS = 86_400_000;
const LIFE_MS = 7 * DAY_MS;
/** The pause after a check, and after one that could not write. */
const PAUSE_MS = { done: DAY_MS / 24, failed: 10_000 } as const;

export class AppMarker {
  readonly #node: Node;
  #timer: NodeJS.Timeout | undefined;
  #isClosed = false;

  constructor(node: Node) {
    this.#node = node;
  }

  /** Undefined on a member that is joining, because the record may still arrive. Throws `RecordDamaged`. */
  get isSet(): boolean | undefined {
    if (this.#leftMs > 0) return true;
    return this.isJoining ? undefined : false;
  }

  /** Whether this member has yet to receive the cluster's data. */
  get isJoining(): boolean {
    const { id, quorum } = this.#node;
    const isJoining = this.#node.members().some(({ node, status }) => node === id && status === 'joining');
    return isJoining || quorum.memberCount === null;
  }

  get #leftMs(): number {
    return expiryOf(this.#node.subject().engine.read(MARKER).entries) - Date.now();
  }

  /** Sets the record soon, and renews it once a day. */
  keep(afterMs = 0): void {
    clearTimeout(this.#timer);
    if (!this.#isClosed) this.#timer = setTimeout(() => void this.#renew(), afterMs).unref();
  }

  async #renew(): Promise<void> {
    try {
      if (this.#leftMs < LIFE_MS - DAY_MS) await this.#node.write([setRegister(MARKER, true, Date.now() + LIFE_MS)]);
      this.keep(PAUSE_MS.done);
    } catch (error) {
      // The store is full, leaving or has failed, and reports that itself.
      if (!(error instanceof HearsayError)) throw error;
      this.keep(PAUSE_MS.failed);
    }
  }

  close(): void {
    this.#isClosed = true;
    clearTimeout(this.#timer);
  }
}
