/**
 * The state of one simulated machine: its disk, its process, and what the simulator knows about it.
 *
 * This class is only data. processes.ts runs the node, and disasters.ts injects its faults.
 */
import type { Role } from '../../core/protocol/terms.ts';
import type { Host } from '../../../crdts/handles/handles.ts';
import type { Grant } from '../../core/cluster/grants.ts';
import type { ReplicaCore } from '../../core/replica/contract.ts';
import type { Backup, SimulatedDisk } from './disk.ts';
import type { ProcessRun } from './event.ts';

export class SimulatedNode {
  readonly index: number;
  readonly name: string;
  readonly role: Role;
  /** Its store is discarded when its process ends. */
  readonly isEphemeral: boolean;
  /** A leaf's current prefixes. */
  interests: readonly string[] | null;
  /** The prefixes that its app asks for. `interests` is the part that its token covers. */
  asked: readonly string[] | null;
  /** Its token, once a `regrant` step has given it one. */
  grant: Grant | undefined;
  /** The prefixes that members grant it until then: all that it has ever held. */
  readonly granted: Set<string>;
  disk: SimulatedDisk;
  core: ReplicaCore | null = null;
  /** The host for handles, created on first use in each run. */
  host: Host<void> | null = null;
  run: ProcessRun;
  runCount = 0;
  /** Its current or most recent node id. `ids` has every id that it has had. */
  id = '';
  readonly ids = new Set<string>();
  isLeaving = false;
  /** It has left the cluster, and does not start again by itself. */
  hasLeft = false;
  /** The history of its wall-clock offset. The last entry is current. */
  readonly skews: number[] = [0];
  /** The arbitrary origin of the machine's monotonic clock. */
  readonly monoBaseMs: number;
  isDiskHeld = false;
  /** A document record was written since the documents were last read. */
  hasDocumentChanges = false;
  saved: Backup | null = null;
  /** The backup before `saved`. */
  savedBefore: Backup | null = null;
  /** When the process started. `pausedUntilMs` is when its pause ends. */
  upSinceMs = 0;
  pausedUntilMs = 0;
  /** Until `starvedUntilMs`, each message or timer keeps it busy for `costMs`. */
  starvedUntilMs = Number.NEGATIVE_INFINITY;
  costMs = 0;
  busyUntilMs = 0;
  /** Its recent pauses, for checking whether other nodes were right to mark it down. */
  readonly pauses: { readonly fromMs: number; readonly toMs: number }[] = [];
  /** It runs on a copy of another node's directory, so two processes share one history. */
  isClone = false;
  tickAtMs = Number.POSITIVE_INFINITY;
  batchCloseAtMs = Number.POSITIVE_INFINITY;
  /** The closed batches that are not yet durable, with the time at which each will be. */
  readonly syncs: { batch: number; atMs: number }[] = [];

  get skewMs(): number {
    return this.skews.at(-1) as number;
  }

  constructor(index: number, role: Role, interests: readonly string[] | null, disk: SimulatedDisk, run: ProcessRun) {
    this.index = index;
    this.name = run.name;
    this.role = role;
    this.isEphemeral = run.isEphemeral;
    this.interests = interests;
    this.asked = interests;
    this.granted = new Set(interests ?? ['']);
    this.disk = disk;
    this.run = run;
    this.monoBaseMs = 1_000_000 * (index + 1);
  }

  /** When its next batch becomes durable. */
  get syncAtMs(): number {
    return this.isDiskHeld ? Number.POSITIVE_INFINITY : (this.syncs[0]?.atMs ?? Number.POSITIVE_INFINITY);
  }
}
