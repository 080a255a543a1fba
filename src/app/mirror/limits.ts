/** How long a mirror waits for what. */

export interface MirrorLimits {
  /** How often a standby asks for the feed. */
  readonly standbyMs: number;
  /** How often a mirror checks that Postgres still has what it wrote. `DROP DATABASE` waits 5 s for it to disconnect. */
  readonly checkMs: number;
  /** After this long without an answer, a statement fails unless Postgres says that it is still running. */
  readonly silenceMs: number;
  /** For how long the schema must stay unchanged before the mirror replaces what was dropped from it. */
  readonly settleMs: number;
}

const DEFAULTS: MirrorLimits = { standbyMs: 1_000, checkMs: 2_000, silenceMs: 10_000, settleMs: 5_000 };

/** For tests: under this key, the options of `mirror` take any of the limits. */
const LIMITS = Symbol.for('hearsay.mirror.limits');

export const limitsOf = (options: object): MirrorLimits => ({
  ...DEFAULTS,
  ...(options as { [LIMITS]?: Partial<MirrorLimits> })[LIMITS],
});
