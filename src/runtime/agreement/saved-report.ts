/** Builds `agreement.status()` for a directory that is opened read-only. */
import { randomBytes } from 'node:crypto';
import type { HearsayError } from '../../../crdts/errors/error.ts';
import type { OrderedStore } from '../../../crdts/ordered/store.ts';
import { Agreement } from '../../core/agreement/agreement.ts';
import type { AgreementReport } from '../coordination/operator.ts';
import { now } from '../node/node.ts';
import { reportOf } from './report.ts';
import { readView } from './saved-view.ts';

/** Reports the view that is saved in `store`. There is no leader, and no voter is connected. */
export function savedReportOf(store: OrderedStore, node: string): AgreementReport {
  const options = { node, stored: [], isWan: false, random: Math.random, randomBytes, now: now() };
  try {
    return reportOf(new Agreement({ ...options, view: readView(store) }), null);
  } catch (error) {
    return reportOf(new Agreement({ ...options, view: null }), error as HearsayError);
  }
}
