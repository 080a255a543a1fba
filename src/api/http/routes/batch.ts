/**
 * Applies several operations as one batch: all of them or none. The quorum, the idempotency key and the write rules are
 * those of any write, and see the batch as a whole. data/batch-operations.ts has the operations.
 */
import { HearsayError } from '../../../../crdts/error.ts';
import type { ApiView, BatchingHost, Written } from '../../types/api-store.ts';
import { OPERATION, type Step, stepOf } from '../data/batch-operations.ts';
import { withReadBudget } from '../data/read-budget.ts';
import { SHORTAGE_CODES } from '../data/stocks.ts';
import { orEarlierAttempt, SESSION_ANSWER, WRITE_HEADERS, WRITE_PARAMETERS, writing } from '../demands.ts';
import { type Answer, type Body, type Call, json, type Route } from '../route.ts';
import { BOOLEAN, ID, list, object, TEXT } from '../schema.ts';
import { receiptOf, VALUE_CODES, WRITE_CODES } from './keys.ts';

/** As for an import. One operation may write many records, and a batch has at most 10,000. */
const OPERATIONS_MAX = 1_000;

/** The errors that an earlier attempt of the same batch can cause, by what it wrote. */
const STATE_CODES = ['BatchTooLarge', 'ItemUnknown', 'NotFound', 'RowExists', 'TypeMismatch'];

export const BATCH_ROUTE: Route = {
  method: 'POST',
  path: '/v1/batch',
  /** See [batches](docs/backend/HTTP-API.md#batches). */
  summary: 'Apply operations on several keys and rows: all of them, or none',
  needs: 'write',
  query: WRITE_PARAMETERS,
  headers: WRITE_HEADERS,
  body: object(
    { operations: list(OPERATION, { maxItems: OPERATIONS_MAX }) },
    {
      examples: [
        {
          operations: [
            { key: 'order:17', op: 'set', value: 'paid' },
            { key: 'takings', type: 'counter', op: 'add', amount: 12 },
          ],
        },
      ],
    },
  ),
  answer: json(object({ dots: list(TEXT), 'acknowledged?': list(ID), 'isSloppy?': BOOLEAN }), SESSION_ANSWER),
  codes: [...new Set([...WRITE_CODES, ...VALUE_CODES, ...STATE_CODES, ...SHORTAGE_CODES, 'InvalidAmount'])],
  isBlind: (call) => stepsOf(call).every(({ isBlind }) => isBlind),
  handle: batch,
};

function batch(call: Call): Promise<Answer> {
  const steps = stepsOf(call);
  return writing(call, async (places) => receiptOf(call, await applyOnce(call, places, steps)));
}

const stepsOf = (call: Call): Step[] =>
  (call.body['operations'] as readonly Body[]).map((operation, at) => naming(at, () => stepOf(operation, call)));

function applyOnce(call: Call, places: ApiView, steps: readonly Step[]): Promise<Written> {
  const compose = (): void => {
    const limited = withReadBudget(places.key('')['host'] as BatchingHost);
    steps.forEach(({ apply }, at) => naming(at, () => apply(limited)));
  };
  return orEarlierAttempt(call, places, STATE_CODES, () => places.withStock(compose));
}

/** Adds the index of the operation to the errors of `run`. */
function naming<Result>(operation: number, run: () => Result): Result {
  try {
    return run();
  } catch (error) {
    if (!(error instanceof HearsayError)) throw error;
    const { code, message, facts } = error;
    throw new HearsayError(code, `operations[${operation}]: ${message}`, { ...facts, operation }, error);
  }
}
