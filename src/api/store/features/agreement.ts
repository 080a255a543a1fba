/** The agreement feature of a member. src/runtime/agreement/ has the parts. */
import { Driver, type LoadedVote } from '../../../runtime/agreement/driver.ts';
import { MemberGateway } from '../../../runtime/agreement/gateway.ts';
import { Operator } from '../../../runtime/agreement/operator.ts';
import { AgreementServer, asksForAgreement } from '../../../runtime/agreement/server.ts';
import { SpaceGateways } from '../../../runtime/agreement/space-gateways.ts';
import { SpaceSweeper } from '../../../runtime/agreement/space-sweeper.ts';
import type { SessionSpaces } from '../../../runtime/agreement/session.ts';
import { existenceOf, isDeletedHere } from '../../../runtime/spaces/existence.ts';
import type { MemberSpaces } from '../../../runtime/spaces/member-spaces.ts';
import type { Lanes } from '../../../runtime/mesh/lanes.ts';
import type { LocalSpace } from '../space/local-space.ts';
import { callsThrough } from './coordinating.ts';
import type { AgreementCalls, AgreementFeature } from './feature.ts';

export interface MemberAgreement extends AgreementFeature {
  readonly lanes: Lanes;
  readonly gatewayIn: SessionSpaces['gatewayIn'];
  /** Returns the calls for one handle of a named space, which must `release` them. */
  readonly callsIn: (space: string) => AgreementCalls;
  close(): Promise<void>;
}

/** `spaces` is not called before the store has opened. */
export function memberAgreement(space: LocalSpace, vote: LoadedVote, spaces: () => MemberSpaces): MemberAgreement {
  const { node, storage } = space;
  const { key, isWan, logger } = space.config;
  const driver = new Driver({ node, store: storage, vote, isWan, logger });
  const gateway = new MemberGateway(driver, node);
  const operator = new Operator(driver, node, logger);
  const isDeleted = (name: string): boolean => isDeletedHere(spaces(), name);
  const gateways = new SpaceGateways(gateway, driver, {
    isDeleted,
    existenceOf: (name) => existenceOf(spaces(), name),
  });
  const sweeper = new SpaceSweeper(gateway, driver, isDeleted);
  const inSpaces: SessionSpaces = {
    gatewayIn: (name, grant) => gateways.in(name, grant),
    grantIn: (token, name, follow) => spaces().rights.grant(token, name, follow),
  };
  const server = new AgreementServer(node, gateway, inSpaces, key, logger);
  space.emitter.on('flushing', () => driver.saveView());
  const own = callsThrough(space, async () => gateway);
  return {
    ...own,
    callsIn: (name) => {
      const inSpace = gateways.in(name);
      return own.fork(async () => inSpace);
    },
    operator,
    gatewayIn: inSpaces.gatewayIn,
    lanes: driver.lanes,
    serverFor: (url) => (asksForAgreement(url) ? server : undefined),
    checkRemoval: (id) => operator.checkRemoval(id),
    leave: async (options, next) => {
      const handing = operator.handOver(options);
      await next(handing ? await handing : options);
    },
    close: () => {
      server.close();
      sweeper.close();
      gateways.close();
      gateway.close();
      return driver.close();
    },
  };
}
