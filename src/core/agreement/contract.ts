/**
 * The interface between a member's agreement state machine and its platform. Like the replica, the machine is
 * synchronous and does no I/O. The node and the simulator drive it with the same loop:
 *
 *     call receive / submit / tick / … any number of times → takeEffects(now), and carry them out in order
 *
 * `takeEffects` begins the next step, so all requests that were submitted before it share that step.
 * The machine holds back every message that must wait for the disk, so effects may be carried out immediately.
 *
 * A *step* is one change of the table that the leader proposes and a quorum stores. docs/internals/AGREEMENT.md defines
 * the other terms.
 */
import type { AgreedRow, AgreementRequest, Answer, RowChange, RowKind, RowRange } from '../protocol/agreement.ts';
import type { LinkId, Now } from '../protocol/terms.ts';
import type { Rows } from './table-rows.ts';

/** Chosen by the platform, to match an effect with its call. */
export type Ticket = number;

export interface MachineOptions {
  /** This member's node id. */
  readonly node: string;
  /**
   * The voting state: the bytes of the last durable `persist` with `isWhole`, then those of the later ones. Empty if
   * the member has none, or if it is corrupt. The machine throws `Malformed` if it cannot read them.
   */
  readonly stored: readonly Uint8Array[];
  /** The view that was saved or restored from a backup. It may be older than the last one reported. */
  readonly view: SavedView | null;
  /** Whether a `leader` timeout of 0.5–1 s is too short for this network. */
  readonly isWan: boolean;
  readonly random: () => number;
  readonly randomBytes: (count: number) => Uint8Array;
  readonly now: Now;
  /** Smaller limits, for tests. */
  readonly limits?: { readonly tableBytes?: number; readonly outcomes?: number; readonly messageBytes?: number };
}

export interface SavedView {
  /** Opaque to the platform: the revision, the bootstrap and the voters. */
  readonly head: Uint8Array;
  readonly rows: Iterable<AgreedRow>;
}

export type Command =
  /** `members` is every current member. `voters` defaults to up to three of them. */
  | {
      readonly type: 'init';
      readonly members: readonly string[];
      readonly voters?: readonly string[];
      readonly trustDisks: boolean;
    }
  /** `members` are the surviving members. `above` is a fencing token that new ones must exceed. */
  | {
      readonly type: 'recover';
      readonly members: readonly string[];
      readonly voters?: readonly string[];
      readonly above?: number;
    }
  /** Makes exactly these members the voters. Any member may ask, and the leader carries it out. */
  | { readonly type: 'voters'; readonly voters: readonly string[] };

export type AgreementEffect =
  /** A message of at most 60 kB, which starts with `LANE_BYTE`. Links deliver in order, or close. */
  | { readonly type: 'send'; readonly link: LinkId; readonly bytes: Uint8Array }
  /** The peer sent an invalid message, or does not read what it is sent. */
  | { readonly type: 'close'; readonly link: LinkId; readonly code: string; readonly reason: string }
  /**
   * Append these bytes to the voting state, fsync, and call `persisted(number)`. With `isWhole` they atomically replace
   * it. The machine decides when to do that, so the state stays within a small multiple of the table's size.
   * With `hasSpaces` the bytes may have rows of named spaces, so older releases must not read them.
   */
  | {
      readonly type: 'persist';
      readonly number: number;
      readonly bytes: Uint8Array;
      readonly isWhole: boolean;
      readonly hasSpaces?: boolean;
    }
  | { readonly type: 'answer'; readonly ticket: Ticket; readonly answer: Answer }
  | { readonly type: 'wake'; readonly ticket: Ticket }
  /** A command has ended. `error` is null if it succeeded. Commands time out by themselves. */
  | {
      readonly type: 'commanded';
      readonly ticket: Ticket;
      readonly error: { readonly code: string; readonly message: string } | null;
    }
  /** The view has moved forward. `changes` turn the previous view into this one, also after a gap. */
  | {
      readonly type: 'view';
      readonly revision: number;
      readonly head: Uint8Array;
      readonly changes: readonly RowChange[];
    }
  | {
      readonly type: 'log';
      readonly level: 'debug' | 'info' | 'warn' | 'error';
      readonly message: string;
      readonly fields: Readonly<Record<string, unknown>>;
    };

/** `A`. No sync message starts with it, so a link can carry both. */
export const LANE_BYTE = 0x41;

export interface VoterStatus {
  readonly node: string;
  /**
   * `named`: the table names its current run. `restarted`: it has the named voting state in another run.
   * `wiped`: it is connected without that state. `absent`: it is not connected.
   * `recovering`: it has promised its vote to a recovery that has not finished, and cannot vote in this table.
   */
  readonly state: 'named' | 'restarted' | 'recovering' | 'wiped' | 'absent';
}

export interface AgreementStatus {
  /** `unavailable`: no leader with a quorum is known. `conflict`: two bootstraps exist. */
  readonly state: 'off' | 'available' | 'unavailable' | 'conflict';
  readonly leader: string | null;
  readonly voters: readonly VoterStatus[];
  readonly isChangingVoters: boolean;
  readonly trustDisks: boolean;
  readonly epoch: number;
  readonly term: number;
  /** The rest describes this member's view. */
  readonly revision: number;
  readonly bytes: number;
  readonly keyCount: number;
  readonly leaseCount: number;
  readonly jobCounts: Readonly<Record<'delayed' | 'ready' | 'claimed' | 'dead', number>>;
  /** Counted since the start: `elections`, `steps`, `leaders` (changes of leader seen), and refused messages. */
  readonly counts: Readonly<Record<string, number>>;
}

export interface AgreementMachine {
  /** Adds a link to a current member. Two links to one node id mean two processes. */
  connect(link: LinkId, node: string, now: Now): void;
  disconnect(link: LinkId, now: Now): void;
  /** Never throws, whatever the bytes. */
  receive(link: LinkId, bytes: Uint8Array, now: Now): void;
  /** This `persist` and all earlier ones are durable. After a failed write, the platform discards the machine. */
  persisted(number: number, now: Now): void;
  /** The effect `answer` follows. The request has been validated and permitted. */
  submit(ticket: Ticket, request: AgreementRequest, now: Now): void;
  /** The effect `wake` follows. See `Gateway.wait`. */
  wait(ticket: Ticket, kind: RowKind, name: string, after: number, now: Now): void;
  /** The effect `commanded` follows. */
  command(ticket: Ticket, command: Command, now: Now): void;
  /** Forgets a call. A request may still be executed. */
  cancel(ticket: Ticket): void;
  /** A member that is leaving the cluster is not made a voter. The leader learns this before any later call. */
  setLeaving(isLeaving: boolean): void;
  isPeerLeaving(node: string): boolean;
  /** For each connected member, its wall time minus this member's monotonic time. Call it before each `tick`. */
  setPeerClocks(offsetsMs: readonly number[]): void;
  tick(now: Now): void;
  /** Infinity while agreement is off and no command is open. */
  nextTickMs(): number;
  takeEffects(now: Now): AgreementEffect[];
  /** The revision of the view. 0 while agreement is off. */
  readonly revision: number;
  rows(range: RowRange): AgreedRow[];
  /** The rows of named spaces in the view. */
  readonly spaceRows: Pick<Rows, 'spaces' | 'inSpace'>;
  status(): AgreementStatus;
}
