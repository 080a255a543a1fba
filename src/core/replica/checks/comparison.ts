/**
 * Compares a member's fingerprint (contents.ts) with those of other members. A difference starts an audit
 * (src/core/repair/peer-audits.ts), and the records that a peer then copies may repair a corrupt value.
 *
 * Equal clocks imply equal contents only under three conditions, so fingerprints are compared only when all three hold.
 * Both nodes are members. No anti-entropy round is running. And this node is not waiting for events that it knows of only
 * from the causal context of a record. The two fingerprints must also have the same version.
 */
import type { SentRecord } from '../../../../crdts/records/record.ts';
import { Candidates } from '../../repair/candidates.ts';
import { versionOf } from '../../repair/fingerprint.ts';
import { PeerAudits } from '../../repair/peer-audits.ts';
import type { RecordRepair } from '../../repair/record-repair.ts';
import type { Link } from '../../sync/link.ts';
import type { FingerprintComparison } from './contents.ts';
import { isLeaf } from '../leaves/leaves.ts';
import type { Peer } from '../links/peer.ts';
import type { RoleParts } from '../role.ts';
import { causalContextToCome } from '../members/seen.ts';

export class Comparison implements FingerprintComparison {
  readonly audits: PeerAudits;
  readonly #parts: RoleParts;
  /** The values that peers have offered for a repair. They are dropped with it. */
  readonly #candidates = new WeakMap<RecordRepair, Candidates>();

  constructor(parts: RoleParts) {
    const { core, contents, hash, links } = parts;
    this.#parts = parts;
    this.audits = new PeerAudits(core, contents.guard, hash, (link) => (links.get(link.id) as Peer).sender);
  }

  maySend(link: Link, hasRound: boolean): boolean {
    return link.info?.role === 'member' && !hasRound && this.#isComparable;
  }

  checked({ link, sender, receiver }: Peer, fingerprint: Uint8Array): void {
    if (fingerprint.length === 0 || isLeaf(link) || sender.hasRound || receiver.hasRound || !this.#isComparable) return;
    const { contents } = this.#parts;
    if (versionOf(fingerprint) !== contents.fingerprint.version) return;
    if (!contents.fingerprint.equals(fingerprint)) this.audits.alarm(link);
    // The contents match a healthy peer's, so the old sum was wrong and no value needs repair.
    else contents.endRecordRepair();
  }

  get #isComparable(): boolean {
    const { core, contents, tombstones } = this.#parts;
    return causalContextToCome(core, tombstones).isEmpty && !contents.guard.isBusy;
  }

  copied(link: Link, records: readonly SentRecord[]): void {
    const { core, contents } = this.#parts;
    const repair = contents.recordRepair;
    if (repair === null) return;
    const candidates = this.#candidates.get(repair) ?? new Candidates(core.engine, repair);
    this.#candidates.set(repair, candidates);
    const repairedCount = candidates.offered(link, records);
    for (let i = 0; i < repairedCount; i++) core.count('guard: values mended');
    if (repair.isDone) contents.endRecordRepair();
  }

  closed(link: Link): void {
    const repair = this.#parts.contents.recordRepair;
    this.audits.closed(link);
    if (repair !== null) this.#candidates.get(repair)?.closed(link);
  }
}
