/** The agreement feature of a member. src/runtime/agreement/ has the parts. */
import { Driver, type LoadedVote } from '../../../runtime/agreement/driver.ts';
import { MemberGateway } from '../../../runtime/agreement/gateway.ts';
import { Operator } from '../../../runtime/agreement/operator.ts';
import { AgreementServer, asksForAgreement } from '../../../runtime/agreement/server.ts';
import type { Lanes } from '../../../runtime/mesh/lanes.ts';
import type { LocalSpace } from '../space/local-space.ts';
import { callsThrough } from './coordinating.ts';
import type { AgreementFeature } from './feature.ts';

export interface MemberAgreement extends AgreementFeature {
  readonly lanes: Lanes;
  close(): Promise<void>;
}

export function memberAgreement(space: LocalSpace, vote: LoadedVote): MemberAgreement {
  const { node, storage } = space;
  const { key, isWan, logger } = space.config;
  const driver = new Driver({ node, store: storage, vote, isWan, logger });
  const gateway = new MemberGateway(driver, node);
  const operator = new Operator(driver, node, logger);
  const server = new AgreementServer(node, gateway, key, logger);
  space.emitter.on('flushing', () => driver.saveView());
  return {
    ...callsThrough(space, async () => gateway),
    operator,
    lanes: driver.lanes,
    serverFor: (url) => (asksForAgreement(url) ? server : undefined),
    checkRemoval: (id) => operator.checkRemoval(id),
    leave: async (options, next) => {
      const handing = operator.handOver(options);
      await next(handing ? await handing : options);
    },
    close: () => {
      server.close();
      gateway.close();
      return driver.close();
    },
  };
}
