/** The laws that `testApp` checks. docs/testing/TEST-APP.md introduces them. */
import type { FaultId } from '../kit/excuses.ts';
import { SimulationFailure } from '../kit/failure.ts';

const LAWS = {
  1: 'Offline equals online',
  2: 'A batch is whole or absent',
  3: 'Saving what is shown changes nothing',
  4: "Undo reverts this user's last accepted step",
  5: 'Work is saved or listed as unsaved',
  6: 'A device keeps only what its user may read',
  7: 'Spaces are separate',
  8: 'A receipt is true',
  9: 'Valid work is never refused',
  10: 'A write replaces only what its tab had shown',
  11: 'No replica shows an orphan',
  12: 'A unique value has one winner',
  13: 'A confirmed row is shown',
  14: 'A stock is exact and never oversold',
  15: 'A restore ends like a restart',
  16: 'A delete that is undone at once changes nothing',
  17: 'A copy that has caught up lacks no earlier write',
} as const;

export type Law = keyof typeof LAWS;

/** Its code is `Law1` to `Law17`. */
export const violation = (law: Law, text: string, knownFault?: FaultId): SimulationFailure =>
  Object.assign(new SimulationFailure(`Law${law}`, `Law ${law} is violated (${LAWS[law]}): ${text}`), { knownFault });
