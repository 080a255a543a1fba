/** Stand-ins for what only a member can do, on a leaf and in a read-only store. */
import { HearsayError } from '../../../../crdts/errors/error.ts';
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
  throw new HearsayError(
    'InvalidOption',
    'store.spaces is for members. A leaf without the option space has store.space() and store.device.',
  );
}

const rejectSpaces = async (): Promise<never> => refuseSpaces();

export const LEAF_SPACES: SpacesFeature = {
  open: rejectSpaces,
  device: { list: rejectSpaces, keepUpToDate: rejectSpaces, drop: rejectSpaces, saved: rejectSpaces },
  operator: {
    copies: null,
    enable: rejectSpaces,
    setCopies: rejectSpaces,
    list: rejectSpaces,
    delete: rejectSpaces,
    reauthorize: rejectSpaces,
    settled: rejectSpaces,
    backup: refuseSpaces,
    watch: refuseSpaces,
    where: refuseSpaces,
    placement: refuseSpaces,
  },
};
