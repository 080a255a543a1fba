/**
 * The messages between members, and their encoding. docs/internals/AGREEMENT.md says when each is sent.
 *
 * The order of the keys in each `struct` and `union` below is the wire format (wire.ts). Never reorder them, and add a new
 * message at the end of its union. `ballot`, `head`, `steps` and `bootstraps` also encode what voter.ts and view.ts
 * store, so they are a stored format too.
 */
import { refuseUnless } from '../../../crdts/encoding/bytes.ts';
import * as rows from '../protocol/agreement-codec.ts';
import { CHANGES_MAX, VOTERS_MAX } from '../protocol/agreement.ts';
import type { AgreementRequest, Answer, RowChange, RowKind } from '../protocol/agreement.ts';
import { BOOTSTRAPS_MAX, SUPERSEDED_MAX } from './bootstraps.ts';
import { EPOCH_MAX, MEMBERS_MAX, TERM_MAX } from './terms.ts';
import type { Ballot, Bootstrap, Head, Stamp, VoterName, VoterSet } from './terms.ts';
import { blob, count, flag, id, integer, list, nullable, struct, text, union } from './wire.ts';
import type { Codec } from './wire.ts';

/** The most steps that a voter keeps in memory, and so the most in one `accept`. */
export const STEPS_MAX = 4096;

/** What a member tells every other member about itself, whenever it changes. */
export interface State {
  readonly voter: VoterName;
  readonly bootstraps: readonly Bootstrap[];
  /** The sender, or the leader that it has a link to. */
  readonly leader: { readonly node: string; readonly ballot: Ballot; readonly bootstrap: string } | null;
  readonly isLeader: boolean;
  readonly view: ViewPosition | null;
  /** The epoch of its promise. It cannot vote for a table of an earlier one. */
  readonly epoch: number;
  /** It is leaving the cluster, and must not be made a voter. */
  readonly isLeaving: boolean;
}

export interface ViewPosition {
  readonly bootstrap: string;
  readonly revision: number;
}

/** What a member tells the one that runs `init` or `recover`. */
export interface Report {
  readonly voter: VoterName;
  readonly promised: Ballot;
  readonly table: Head | null;
  readonly view: Head | null;
  readonly bootstraps: readonly Bootstrap[];
  readonly isLeader: boolean;
}

export interface Recovery {
  readonly type: 'recover';
  readonly members: readonly string[];
  readonly voters: readonly string[] | null;
  readonly above: number | null;
  /** The bootstrap to continue if there is a conflict. */
  readonly from: string | null;
}

export interface Failure {
  readonly code: string;
  readonly message: string;
}

export type Call =
  | { readonly type: 'request'; readonly request: AgreementRequest }
  | { readonly type: 'wait'; readonly kind: RowKind; readonly name: string; readonly after: number }
  | { readonly type: 'voters'; readonly voters: readonly string[] }
  | Recovery;

export type Result =
  | { readonly type: 'answer'; readonly answer: Answer }
  | { readonly type: 'wake' }
  | { readonly type: 'commanded'; readonly error: Failure | null };

export type Message =
  | { readonly type: 'state'; readonly state: State }
  | { readonly type: 'beat'; readonly ballot: Ballot; readonly wantsReply: boolean }
  | { readonly type: 'alive' }
  /** Pre-vote: asks whether the voter would promise. It changes nothing. */
  | { readonly type: 'poll'; readonly serial: number; readonly stamp: Stamp; readonly bootstrap: Bootstrap }
  | { readonly type: 'willing'; readonly serial: number; readonly voter: VoterName; readonly term: number }
  | {
      readonly type: 'prepare';
      readonly ballot: Ballot;
      readonly stamp: Stamp;
      readonly bootstrap: Bootstrap;
      /** A recovery gives up the tables of these bootstraps, so their stamps do not count. */
      readonly abandons: readonly string[];
    }
  | { readonly type: 'promised'; readonly ballot: Ballot; readonly voter: VoterName }
  /** `steps` are encoded `TableChanges`. They apply to the table `base`, or to an empty one if that is null. */
  | { readonly type: 'accept'; readonly head: Head; readonly base: Stamp | null; readonly steps: readonly Uint8Array[] }
  | { readonly type: 'accepted'; readonly stamp: Stamp; readonly voter: VoterName }
  | { readonly type: 'behind'; readonly ballot: Ballot; readonly stamp: Stamp; readonly voter: VoterName }
  | { readonly type: 'refuse'; readonly ballot: Ballot; readonly promised: Ballot }
  | { readonly type: 'discard'; readonly ballot: Ballot; readonly run: string }
  | { readonly type: 'follow'; readonly serial: number; readonly from: ViewPosition | null }
  | { readonly type: 'unfollow' }
  | {
      readonly type: 'view';
      readonly serial: number;
      readonly head: Head;
      readonly isWhole: boolean;
      /** Encoded `rowChanges`. */
      readonly changes: Uint8Array;
    }
  | { readonly type: 'call'; readonly id: number; readonly hops: number; readonly call: Call }
  | { readonly type: 'result'; readonly id: number; readonly result: Result }
  | { readonly type: 'cancel'; readonly id: number }
  | { readonly type: 'survey'; readonly serial: number }
  | { readonly type: 'report'; readonly serial: number; readonly report: Report };

export type MessageOf<Type extends Message['type']> = Extract<Message, { type: Type }>;

const revision = integer(0, 2 ** 52);
const term = integer(0, TERM_MAX);

const ballotFields = { epoch: integer(-1, EPOCH_MAX), term, run: id };
export const ballot = struct<Ballot>(ballotFields);
const stamp = struct<Stamp>({ ...ballotFields, revision });
const voter = struct<VoterName>({ node: id, id, run: id });
const bootstrap = struct<Bootstrap>({ id, epoch: integer(0, EPOCH_MAX), supersedes: list(id, 0, SUPERSEDED_MAX) });
export const bootstraps = list(bootstrap, 0, BOOTSTRAPS_MAX);
const voterSet = struct<VoterSet>({ voters: list(voter, 1, MEMBERS_MAX), isBootstrap: flag });
const uncheckedHead = struct<Head>({ stamp, bootstrap, sets: list(voterSet, 1, 2), trustDisks: flag });

export const head: Codec<Head> = {
  write: uncheckedHead.write,
  read(reader) {
    const value = uncheckedHead.read(reader);
    refuseUnless(value.stamp.epoch === value.bootstrap.epoch && value.stamp.revision > 0, 'a stamp');
    refuseUnless(!value.sets.at(-1)!.isBootstrap, 'the voters');
    for (const { voters, isBootstrap } of value.sets) {
      refuseUnless(isBootstrap || voters.length <= VOTERS_MAX, 'the voters');
      refuseUnless(new Set(voters.map((each) => each.id)).size === voters.length, 'the voters');
    }
    return value;
  },
};

export const rowChanges = list<RowChange>({ write: rows.writeRowChange, read: rows.readRowChange }, 0, CHANGES_MAX);
export const steps = list(blob, 1, STEPS_MAX);
const position = nullable(struct<ViewPosition>({ bootstrap: id, revision }));
const voterNodes = list(id, 1, VOTERS_MAX);

const call = union<Call>({
  request: { request: { write: rows.writeRequest, read: rows.readRequest } },
  wait: {
    kind: { write: rows.writeKind, read: rows.readKind },
    name: { write: rows.writeText, read: rows.readRowName },
    after: count,
  },
  voters: { voters: voterNodes },
  recover: {
    members: list(id, 1, MEMBERS_MAX),
    voters: nullable(voterNodes),
    above: nullable(count),
    from: nullable(id),
  },
});

const result = union<Result>({
  answer: { answer: { write: rows.writeAnswer, read: rows.readAnswer } },
  wake: {},
  commanded: { error: nullable(struct<Failure>({ code: id, message: text(4096) })) },
});

const state = struct<State>({
  voter,
  bootstraps,
  leader: nullable(struct<NonNullable<State['leader']>>({ node: id, ballot, bootstrap: id })),
  isLeader: flag,
  view: position,
  epoch: ballotFields.epoch,
  isLeaving: flag,
});

const report = struct<Report>({
  voter,
  promised: ballot,
  table: nullable(head),
  view: nullable(head),
  bootstraps,
  isLeader: flag,
});

export const message = union<Message>({
  state: { state },
  beat: { ballot, wantsReply: flag },
  alive: {},
  poll: { serial: count, stamp, bootstrap },
  willing: { serial: count, voter, term },
  prepare: { ballot, stamp, bootstrap, abandons: list(id, 0, MEMBERS_MAX) },
  promised: { ballot, voter },
  accept: { head, base: nullable(stamp), steps },
  accepted: { stamp, voter },
  behind: { ballot, stamp, voter },
  refuse: { ballot, promised: ballot },
  discard: { ballot, run: id },
  follow: { serial: count, from: position },
  unfollow: {},
  view: {
    serial: count,
    head,
    isWhole: flag,
    changes: blob,
  },
  call: { id: count, hops: integer(0, 255), call },
  result: { id: count, result },
  cancel: { id: count },
  survey: { serial: count },
  report: { serial: count, report },
});
