/**
 * The terms of the agreement protocol: ballots order leaders, stamps order tables, and a head says who votes on a table.
 * docs/internals/AGREEMENT.md describes how they are used.
 */

export interface Ballot {
  /** Raised by each recovery. */
  readonly epoch: number;
  readonly term: number;
  /** The candidate's run. Two copies of one directory can pick the same term, but not the same run. */
  readonly run: string;
}

export interface Stamp extends Ballot {
  readonly revision: number;
}

/** Identifies who casts a vote. */
export interface VoterName {
  readonly node: string;
  /** Random, and created with the voting state. */
  readonly id: string;
  /** Random at each start of the process. */
  readonly run: string;
}

export interface VoterSet {
  readonly voters: readonly VoterName[];
  /** The old set of an `init` or a recovery: every member that takes part. It decides unanimously. */
  readonly isBootstrap: boolean;
}

/** An `init` or a recovery. */
export interface Bootstrap {
  readonly id: string;
  readonly epoch: number;
  /** The ids of earlier bootstraps, newest first. */
  readonly supersedes: readonly string[];
}

/** Everything about a table except its contents. */
export interface Head {
  readonly stamp: Stamp;
  readonly bootstrap: Bootstrap;
  /** One set, or the old and the new one while the voters change. */
  readonly sets: readonly VoterSet[];
  readonly trustDisks: boolean;
}

/**
 * An epoch's revisions start at its number times this. Stored versions and issued fencing tokens depend on it, so it
 * must not change.
 */
export const EPOCH_REVISIONS = 2 ** 40;
/** Keeps revisions below 2^52, which is the limit of the integer encoding. */
export const EPOCH_MAX = 4000;
/** Only an invalid message gets a term this far. */
export const TERM_MAX = 2 ** 52;
/** The most members that can take part in a bootstrap. */
export const MEMBERS_MAX = 1024;

export const NO_BALLOT: Ballot = { epoch: -1, term: 0, run: '' };
export const NO_STAMP: Stamp = { ...NO_BALLOT, revision: 0 };

export const compareBallots = (a: Ballot, b: Ballot): number =>
  a.epoch - b.epoch || a.term - b.term || (a.run === b.run ? 0 : a.run < b.run ? -1 : 1);

export const compareStamps = (a: Stamp, b: Stamp): number => compareBallots(a, b) || a.revision - b.revision;

export const ballotOf = ({ epoch, term, run }: Ballot): Ballot => ({ epoch, term, run });
