/** Starts a member's agreement for agreement.ts. src/runtime/agreement/ has the parts. */
import { Driver } from '../../../runtime/agreement/driver.ts';
import { MemberGateway } from '../../../runtime/agreement/gateway.ts';
import { Operator } from '../../../runtime/agreement/operator.ts';
import { AgreementServer, asksForAgreement } from '../../../runtime/agreement/server.ts';
import { SpaceGateways } from '../../../runtime/agreement/space-gateways.ts';
import { SpaceSweeper } from '../../../runtime/agreement/space-sweeper.ts';
import type { SessionSpaces } from '../../../runtime/agreement/session.ts';
import type { LoadedVote } from '../../../runtime/agreement/voting-file.ts';
import { existenceOf, isDeletedHere } from '../../../runtime/spaces/existence.ts';
import type { MemberSpaces } from '../../../runtime/spaces/member-spaces.ts';
import type { Lanes } from '../../../runtime/mesh/lanes.ts';
import type { LocalSpace } from '../space/local-space.ts';
import { ruledGateway } from '../../../runtime/agreement/ruled-gateway.ts';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { MISSING_RULES } from '../../../core/replica/rules/missing-rules.ts';

export interface RunningAgreement {
  readonly gateway: MemberGateway;
  readonly gatewayIn: SessionSpaces['gatewayIn'];
  readonly operator: Operator;
  readonly lanes: Lanes;
  serverFor(url: string | undefined): AgreementServer | undefined;
  close(): Promise<void>;
}

export function runAgreement(space: LocalSpace, vote: LoadedVote, spaces: () => MemberSpaces): RunningAgreement {
  const { node, storage } = space;
  const { keyring, isWan, logger } = space.config;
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
    gatewayIn: (name, grant) => {
      const plain = name === undefined ? gateway : gateways.in(name, grant);
      const { user, claims = {} } = grant ?? {};
      if (user === undefined) return plain;
      return ruledGateway(plain, (call) => {
        const { evaluator, runner } = space.replica.rules!;
        if (evaluator.lacksRules) throw new HearsayError(...MISSING_RULES);
        return runner.checkCall({ ...call, space: name, user, claims });
      });
    },
    grantIn: (token, name, follow) => spaces().rights.grant(token, name, follow),
  };
  const server = new AgreementServer(node, inSpaces, keyring, logger);
  space.emitter.on('flushing', () => driver.saveView());
  return {
    gateway,
    gatewayIn: inSpaces.gatewayIn,
    operator,
    lanes: driver.lanes,
    serverFor: (url) => (asksForAgreement(url) ? server : undefined),
    close: () => {
      server.close();
      sweeper.close();
      gateways.close();
      gateway.close();
      return driver.close();
    },
  };
}
