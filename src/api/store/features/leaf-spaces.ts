/** `store.space` and `store.spaces` of a leaf, in Node and in a page. Both refuse. */
import { HearsayError } from '../../../../crdts/error.ts';
import type { SpacesOperator } from '../../../runtime/spaces/operator.ts';

function refuseOnLeaf(): never {
  throw new HearsayError('InvalidOption', 'A leaf has one space. Name it with the option space of open().');
}

export const rejectOnLeaf = async (): Promise<never> => refuseOnLeaf();

export const LEAF_OPERATOR: SpacesOperator = {
  copies: null,
  enable: rejectOnLeaf,
  list: rejectOnLeaf,
  delete: rejectOnLeaf,
  settled: rejectOnLeaf,
  backup: refuseOnLeaf,
  watch: refuseOnLeaf,
  where: refuseOnLeaf,
  placement: refuseOnLeaf,
};
