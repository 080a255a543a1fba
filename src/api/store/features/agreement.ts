/**
 * The agreement feature of a member. running-agreement.ts has the work, and a store without peers loads it on first use.
 *
 * Invariant: until it runs, this member has no vote, no view and no connection. Agreement is then off, and nothing can change that.
 *
 * A *vote* is the member's stored voting state (src/runtime/agreement/voting-file.ts).
 */
import { storeClosed } from '../../../platform/storage/refusals.ts';
import { OFF, reportOf } from '../../../runtime/agreement/report.ts';
import type { SessionSpaces } from '../../../runtime/agreement/session.ts';
import type { LoadedVote } from '../../../runtime/agreement/voting-file.ts';
import type { Gateway } from '../../../runtime/coordination/gateway.ts';
import type { Lanes } from '../../../runtime/mesh/lanes.ts';
import type { MemberSpaces } from '../../../runtime/spaces/member-spaces.ts';
import type { LocalSpace } from '../space/local-space.ts';
import { callsThrough } from './coordinating.ts';
import type { AgreementCalls, AgreementFeature } from './feature.ts';
import type { RunningAgreement, runAgreement } from './running-agreement.ts';

export interface MemberAgreement extends AgreementFeature {
  /** Must have resolved before the member makes or accepts a connection. Rejects with `StorageClosed`. */
  start(): Promise<unknown>;
  /** Undefined until it has started. */
  readonly running: { readonly lanes: Lanes; readonly gatewayIn: SessionSpaces['gatewayIn'] } | undefined;
  /** Returns the calls for one handle of a named space, which must `release` them. */
  readonly callsIn: (space: string) => AgreementCalls;
  close(): Promise<void>;
}

export interface AgreementParts {
  readonly vote: LoadedVote;
  /** Not called before the store has opened. */
  readonly spaces: () => MemberSpaces;
  readonly load: () => Promise<typeof runAgreement>;
  /** The result of `load`, if the member has a vote or a view, or is opened to connect. It then starts at once. */
  readonly preloaded: typeof runAgreement | undefined;
}

export function memberAgreement(space: LocalSpace, { vote, spaces, load, preloaded }: AgreementParts): MemberAgreement {
  let running = preloaded?.(space, vote, spaces);
  let isClosed = false;
  const start = async (): Promise<RunningAgreement> => {
    if (running !== undefined) return running;
    const run = await load();
    if (isClosed && running === undefined) throw storeClosed();
    return (running ??= run(space, vote, spaces));
  };
  const own = callsThrough(space, async () => (running ?? (await start())).gateway);
  return {
    ...own,
    start,
    get running() {
      return running;
    },
    callsIn: (name) => {
      let inSpace: Gateway | undefined;
      return own.fork(async () => (inSpace ??= (running ?? (await start())).gatewayIn(name, undefined)));
    },
    operator: {
      status: () => running?.operator.status() ?? reportOf(OFF, space.node.failure ?? null),
      init: async (options) => (running ?? (await start())).operator.init(options),
      recover: async (options) => (running ?? (await start())).operator.recover(options),
      setVoters: async (ids) => (running ?? (await start())).operator.setVoters(ids),
    },
    serverFor: (url) => running?.serverFor(url),
    checkRemoval: (id) => running?.operator.checkRemoval(id),
    leave: async (options, next) => {
      const handing = running?.operator.handOver(options);
      await next(handing ? await handing : options);
    },
    close: () => {
      isClosed = true;
      return (running ?? vote.disk).close();
    },
  };
}
