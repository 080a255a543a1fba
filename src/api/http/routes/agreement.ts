/** The operator's routes for agreement: its status, turning it on, changing the voters, and recovery. */
import { HearsayError } from '../../../../crdts/errors/error.ts';
import type { AgreementOperator, RecoverOptions } from '../../../runtime/coordination/operator.ts';
import { VOTERS_MAX } from '../../../core/protocol/agreement.ts';
import { REPORT, reportOf } from '../agreement/report.ts';
import { type Answer, type Call, json, type Route } from '../route.ts';
import { BOOLEAN, COUNT, ID, list, object } from '../schema.ts';

const VOTERS = { ...list(ID, { minItems: 1, maxItems: VOTERS_MAX }), description: 'The ids of members.' };

const OPERATOR_ROUTE = {
  needs: 'admin',
  answer: json(REPORT),
  codes: [
    'AgreementConflict',
    'AgreementOff',
    'AgreementRefused',
    'InvalidOption',
    'NoMajority',
    'OutcomeUnknown',
    'StorageFull',
    'StorageReadOnly',
    'Timeout',
  ],
} as const;

export const AGREEMENT_ROUTES: readonly Route[] = [
  {
    method: 'GET',
    path: '/v1/agreement',
    /**
     * It lists the first 100 leases and queues. Those outside the token's prefixes are counted but not listed.
     * `GET /v1/status` has the same in `agreement`, unless it is off.
     */
    summary: 'Get the voters, the leader, held leases and queue depths, as this member knows them',
    needs: 'read',
    answer: json(REPORT),
    handle: report,
  },
  {
    ...OPERATOR_ROUTE,
    method: 'POST',
    path: '/v1/agreement/init',
    summary: 'Turn agreement on; every member must be connected',
    body: object({
      'voters?': VOTERS,
      'trustDisks?': { ...BOOLEAN, description: 'Count a restarted voter at once. Unsafe if a directory is copied.' },
    }),
    handle: (call) => command(call, (operator) => operator.init(call.body)),
  },
  {
    ...OPERATOR_ROUTE,
    method: 'PUT',
    path: '/v1/agreement/voters',
    summary: 'Make exactly these members the voters',
    body: object({ voters: VOTERS }),
    handle: (call) => command(call, (operator) => operator.setVoters(call.body['voters'] as string[])),
  },
  {
    ...OPERATOR_ROUTE,
    method: 'POST',
    path: '/v1/agreement/recover',
    /** See [recovering from a lost majority](docs/lan/VOTERS.md#recover-from-a-lost-majority). */
    summary: 'Restore agreement after a majority of the voters was lost; recent changes may be lost',
    body: object({
      absent: { ...list(ID), description: 'All members that do not take part. They must be stopped.' },
      'voters?': VOTERS,
      'above?': { ...COUNT, description: 'A fencing token that new tokens must exceed.' },
    }),
    handle: (call) => command(call, (operator) => operator.recover(call.body as unknown as RecoverOptions)),
  },
];

const onlyMembers = (): HearsayError =>
  new HearsayError('NotPermitted', 'This node is a leaf. Only members take part in agreement.');

function report(call: Call): Answer {
  const found = reportOf(call);
  if (found === undefined) throw onlyMembers();
  return { json: found };
}

async function command(call: Call, run: (operator: AgreementOperator) => Promise<void>): Promise<Answer> {
  if (call.store.agreement === undefined) throw onlyMembers();
  await run(call.store.agreement);
  return report(call);
}
