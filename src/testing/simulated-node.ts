/**
 * One simulated machine: a disk, and a process that is up or down, with all that is known of it from outside.
 *
 * It does nothing by itself. processes.ts runs it, and disasters.ts takes from it what disasters take.
 */
import type { Role } from '../protocol/terms.ts';
import type { Host } from '../../crdts/handles.ts';
import type { ReplicaCore } from '../replica/contract.ts';
import type { Backup, SimulatedDisk } from './disk.ts';
import type { ProcessRun } from './oracle.ts';

export class SimulatedNode {
  readonly index: number;
  readonly name: string;
  readonly role: Role;
  /** Its store ends with its process. */
  readonly isEphemeral: boolean;
  /** What a leaf was last told to hold. */
  interests: readonly string[] | null;
  /** What its token is for: all that it was ever told to hold. */
  readonly granted: Set<string>;
  disk: SimulatedDisk;
  core: ReplicaCore | null = null;
  /** For handles, once somebody has asked for them in this run. */
  host: Host<void> | null = null;
  run: ProcessRun;
  runCount = 0;
  /** The id it had when it last ran, or has; and all it ever had. */
  id = '';
  readonly ids = new Set<string>();
  isLeaving = false;
  /** It has left the cluster, and does not start again by itself. */
  hasLeft = false;
  /** By how much its clock is ahead; all that this ever was, the last one last. */
  readonly skews: number[] = [0];
  /** The machine's monotonic clock begins somewhere. */
  readonly monoBaseMs: number;
  isDiskHeld = false;
  /** A record of a document was written, and nobody has read it since. */
  hasDocumentNews = false;
  saved: Backup | null = null;
  /** The backup before that one. */
  savedBefore: Backup | null = null;
  /** The process is up since then, and stands still until then. */
  upSinceMs = 0;
  pausedUntilMs = 0;
  /** Its last pauses, for what others may hold of it. */
  readonly pauses: { readonly fromMs: number; readonly toMs: number }[] = [];
  /** A copy of another node's directory, so that two processes have one history. */
  isClone = false;
  tickAtMs = Number.POSITIVE_INFINITY;
  batchCloseAtMs = Number.POSITIVE_INFINITY;
  /** Batches that are closed and not durable: when each will be. */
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
    this.granted = new Set(interests ?? ['']);
    this.disk = disk;
    this.run = run;
    this.monoBaseMs = 1_000_000 * (index + 1);
  }

  /** When its disk has the next batch. */
  get syncAtMs(): number {
    return this.isDiskHeld ? Number.POSITIVE_INFINITY : (this.syncs[0]?.atMs ?? Number.POSITIVE_INFINITY);
  }
}
