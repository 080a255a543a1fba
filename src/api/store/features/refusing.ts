/** Stand-ins for what only a member can do, on a leaf and in a read-only store. */
import { HearsayError } from '../../../../crdts/error.ts';
import type { AgreementOperator, AgreementReport } from '../../../runtime/coordination/operator.ts';
import type { SpacesFeature } from '../store.ts';

/** An operator whose commands all end in `refuse`. */
export function refusingOperator(refuse: () => never, status: () => AgreementReport): AgreementOperator {
  const reject = async (): Promise<never> => refuse();
  return { init: reject, recover: reject, setVoters: reject, status };
}

function refuseAgreement(): never {
  throw new HearsayError('NotPermitted', 'A leaf cannot manage agreement or report its status. Use a member.');
}

export const LEAF_AGREEMENT_OPERATOR: AgreementOperator = refusingOperator(refuseAgreement, refuseAgreement);

function refuseSpaces(): never {
  throw new HearsayError('InvalidOption', 'A leaf has one space. Name it with the option space of open().');
}

const rejectSpaces = async (): Promise<never> => refuseSpaces();

export const LEAF_SPACES: SpacesFeature = {
  open: rejectSpaces,
  operator: {
    copies: null,
    enable: rejectSpaces,
    list: rejectSpaces,
    delete: rejectSpaces,
    settled: rejectSpaces,
    backup: refuseSpaces,
    watch: refuseSpaces,
    where: refuseSpaces,
    placement: refuseSpaces,
  },
};
