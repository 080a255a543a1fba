/**
 * Applies the app's rules to what a user does with agreed keys, locks and queues. Those are not records, so no write
 * rule sees them. Unchecked, a user whose token covers all keys could reset an invoice number or take the server's jobs.
 *
 * A user may read agreed keys and leases, as ordinary keys. All else needs a rule that allows it (`RuleRunner.checkCall`).
 * That includes reading jobs, because a job is a message for the workers. Every call of a user passes here, from a leaf
 * or over HTTP. Callers check the token's prefixes.
 */
import { hasCode, HearsayError } from '../../../crdts/errors/error.ts';
import { decodeValue } from '../../../crdts/types/register.ts';
import {
  type AgreedRow,
  type Answer,
  type Operation,
  type RowRange,
  type ViewedRows,
} from '../../core/protocol/agreement.ts';
import type { AgreementCall } from '../../core/replica/rules/validation/rule.ts';
import type { Gateway } from '../coordination/gateway.ts';

type Action = AgreementCall['action'];

/** Returns the reason to refuse the call, or null. Throws `NotReady` if this member lacks the rules of its cluster. */
type Check = (call: Pick<AgreementCall, 'action' | 'name' | 'value'>) => string | null;

export function ruledGateway(gateway: Gateway, check: Check): Gateway {
  const refusalOfJobs = (name: string): string | null => check({ action: 'work', name, value: undefined });
  const isShown = ({ kind, name }: AgreedRow): boolean => kind !== 'job' || refusalOfJobs(name) === null;
  const shown = (view: ViewedRows): ViewedRows => {
    // The rules are asked once for each name.
    const queues = new Map(view.rows.map((row) => [row.name, row]));
    const names = new Set([...queues.values()].filter(isShown).map(({ name }) => name));
    return { ...view, rows: view.rows.filter(({ name }) => names.has(name)) };
  };
  const checkRead = ({ kind, name, isPrefix }: RowRange): void => {
    const reason = kind === 'job' && isPrefix !== true ? refusalOfJobs(name) : null;
    if (reason !== null) throw new HearsayError('NotPermitted', reason);
  };
  return {
    since: (signal) => gateway.since(signal),
    async submit(request, signal, user) {
      const refusal = await refusalOf(request.operation, check, (range) => gateway.view(range, signal));
      if (refusal !== null) return refusal;
      const answer = await gateway.submit(request, signal, user);
      // Adding a job with an id that is taken returns the job that has it.
      return answer.type === 'outcome' && answer.row !== null && !isShown(answer.row)
        ? { ...answer, row: null }
        : answer;
    },
    async wait(kind, name, after, signal) {
      checkRead({ kind, name });
      return gateway.wait(kind, name, after, signal);
    },
    async view(range, signal) {
      checkRead(range);
      return shown(await gateway.view(range, signal));
    },
    async *watch(range, signal) {
      checkRead(range);
      for await (const view of gateway.watch(range, signal)) yield shown(view);
    },
  };
}

type View = (range: RowRange) => Promise<ViewedRows>;

async function refusalOf(operation: Operation, check: Check, view: View): Promise<Answer | null> {
  let value: AgreementCall['value'];
  try {
    if ('value' in operation && operation.value !== null) value = decodeValue(operation.value);
  } catch {
    return { type: 'refused', code: 'InvalidValue', message: 'The value is malformed.' };
  }
  try {
    if (operation.type === 'release') return await refusalOfRelease(operation.name, operation.token, check, view);
    const action = actionOf(operation);
    return action === null ? null : refused(check({ action, name: operation.name, value }));
  } catch (error) {
    if (!hasCode(error, ['NotReady', 'NoMajority'])) throw error;
    return { type: 'unavailable', reason: error.message };
  }
}

/**
 * `release` frees a lease, or gives back a job that has not started. Only its token says which, and tokens are easy to
 * guess. A token is the revision of its grant, so a view of that revision shows whether it holds a forbidden row.
 */
async function refusalOfRelease(name: string, token: number, check: Check, view: View): Promise<Answer | null> {
  const ofLease = check({ action: 'lock', name, value: undefined });
  const ofJob = check({ action: 'work', name, value: undefined });
  if ((ofLease === null) === (ofJob === null)) return refused(ofLease);
  const { revision, rows } = await view({ kind: ofLease === null ? 'job' : 'lease', name });
  if (revision < token) return { type: 'unavailable', reason: 'This member has not seen that token yet.' };
  return rows.some((row) => 'token' in row && row.token === token) ? refused(ofLease ?? ofJob) : null;
}

const refused = (message: string | null): Answer | null =>
  message === null ? null : { type: 'refused', code: 'NotPermitted', message };

/** Returns null if the operation needs no rule. */
function actionOf(operation: Operation): Action | null {
  switch (operation.type) {
    case 'read':
      return operation.kind === 'job' ? 'work' : null;
    case 'put':
      return 'set';
    case 'acquire':
    case 'renew':
      return 'lock';
    case 'enqueue':
      return 'add';
    default:
      return 'work';
  }
}
