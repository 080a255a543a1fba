/**
 * Applies several operations as one batch: all of them or none. The quorum, the idempotency key and the write rules are
 * those of any write, and see the batch as a whole. data/batch-operations.ts has the operations.
 */
import { HearsayError } from '../../../../crdts/errors/error.ts';
import type { ApiView } from '../../types/api-store.ts';
import { OPERATION, type Step, stepOf } from '../data/batch-operations.ts';
import { catalogForWrites } from '../data/catalog.ts';
import { withReadBudget } from '../data/read-budget.ts';
import { inOperation } from '../data/rows/check.ts';
import { SHORTAGE_CODES } from '../data/stocks.ts';
import { CHECK_CODES, Writer } from '../data/writer.ts';
import { orEarlierAttempt, SESSION_ANSWER, WRITE_HEADERS, WRITE_PARAMETERS, writing } from '../consistency-options.ts';
import { type Answer, type Body, type Call, json, type Route } from '../route.ts';
import { BOOLEAN, ID, list, object, TEXT } from '../schema.ts';
import { receiptOf, VALUE_CODES, WARNINGS, WRITE_CODES } from './keys.ts';
import { hostOf } from '../../../../crdts/handles/host-owner.ts';

/** As for an import. One operation may write many records, and a batch has at most 10,000. */
const OPERATIONS_MAX = 1_000;

/** The errors that an earlier attempt of the same batch can cause, by what it wrote. */
const STATE_CODES = ['BatchTooLarge', 'ItemUnknown', 'NotFound', 'RowExists', 'TypeMismatch', ...CHECK_CODES];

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
  answer: json(
    object({ dots: list(TEXT), 'acknowledged?': list(ID), 'isSloppy?': BOOLEAN, 'warnings?': WARNINGS }),
    SESSION_ANSWER,
  ),
  codes: [...new Set([...WRITE_CODES, ...VALUE_CODES, ...STATE_CODES, ...SHORTAGE_CODES, 'InvalidAmount'])],
  isBlind(call) {
    const catalog = catalogForWrites(call);
    return stepsOf(call).every(({ isBlind }) => isBlind(catalog));
  },
  handle: batch,
};

function batch(call: Call): Promise<Answer> {
  const steps = stepsOf(call);
  return writing(call, (places) => applyOnce(call, places, steps));
}

const stepsOf = (call: Call): Step[] =>
  (call.body['operations'] as readonly Body[]).map((operation, at) => naming(at, () => stepOf(operation, call)));

async function applyOnce(call: Call, places: ApiView, steps: readonly Step[]): Promise<object> {
  let last: Writer | undefined;
  const compose = (): void => {
    const isOneCascade = steps.length === 1 && steps[0]!.isCascade;
    const writer = new Writer(call, isOneCascade ? places : withReadBudget(hostOf(places)), places);
    writer.deletedRows = new Set(steps.flatMap(({ deletedRow }) => deletedRow ?? []));
    for (const [at, { apply }] of steps.entries()) {
      writer.operation = at;
      naming(at, () => apply(writer));
    }
    writer.finishBatch();
    last = writer;
  };
  const written = await orEarlierAttempt(call, places, STATE_CODES, () => places.withStock(compose));
  return { ...receiptOf(call, written), ...last?.warningsField };
}

/** Adds the index of the operation to the errors of `run`. */
function naming<Result>(operation: number, run: () => Result): Result {
  try {
    return run();
  } catch (error) {
    throw error instanceof HearsayError ? inOperation(operation, error) : error;
  }
}
