/** Sets up agreement for a store on Node. src/runtime/agreement/ has the parts. */
import { HearsayError } from '../../../../crdts/error.ts';
import type { AgreementOperator, AgreementReport } from '../../../runtime/coordination/operator.ts';
import { Driver, type LoadedVote } from '../../../runtime/agreement/driver.ts';
import { MemberGateway } from '../../../runtime/agreement/gateway.ts';
import { Operator } from '../../../runtime/agreement/operator.ts';
import { AgreementServer } from '../../../runtime/agreement/server.ts';
import type { Node } from '../../../runtime/node/node.ts';
import type { Config } from '../../../runtime/options/options.ts';
import type { Storage } from '../../../platform/storage/contract.ts';
import type { ObserverSlot } from '../space/context.ts';

export interface MemberAgreement {
  readonly driver: Driver;
  readonly gateway: MemberGateway;
  readonly operator: Operator;
  readonly server: AgreementServer;
  readonly close: () => Promise<void>;
}

export interface AgreementParts {
  readonly config: Config;
  readonly storage: Storage;
  readonly vote: LoadedVote;
}

/** Defines `store.agreement`. Returns null on a leaf. */
export function startAgreement(
  slot: ObserverSlot,
  node: Node,
  { config, storage, vote }: AgreementParts,
): MemberAgreement | null {
  const store = slot.store as { on(name: 'flushing', listener: () => void): unknown };
  if (config.role === 'leaf') {
    Object.defineProperty(store, 'agreement', { value: refusingOperator(notForLeaves, notForLeaves) });
    return null;
  }
  const { isWan, logger } = config;
  const driver = new Driver({ node, store: storage, vote, isWan, logger });
  const gateway = new MemberGateway(driver, node);
  const operator = new Operator(driver, node, logger);
  const server = new AgreementServer(node, gateway, config.key, logger);
  slot.agreement = async () => gateway;
  Object.defineProperty(store, 'agreement', { value: operator });
  store.on('flushing', () => driver.saveView());
  const close = (): Promise<void> => {
    server.close();
    gateway.close();
    return driver.close();
  };
  return { driver, gateway, operator, server, close };
}

/** An operator whose commands all end in `refuse`. */
export function refusingOperator(refuse: () => never, status: () => AgreementReport): AgreementOperator {
  const reject = async (): Promise<never> => refuse();
  return { init: reject, recover: reject, setVoters: reject, status };
}

function notForLeaves(): never {
  throw new HearsayError('NotPermitted', 'A leaf cannot manage agreement or report its status. Use a member.');
}
