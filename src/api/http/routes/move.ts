/**
 * The route that moves keys from the default space (the *source*) into a named one (the *target*). Each request runs one step
 * of a few hundred records. The client repeats it with the step's cursor, so the member keeps no state.
 *
 * This file only translates the request. src/runtime/moves/move.ts runs the step, and explains why it is safe to repeat.
 * To add an option, add it to `body`, to `MoveBody`, and to the `MoveOptions` of both that file and src/api/client/move.ts.
 * Put a limit on a field into `body` (../schema.ts): a request beyond it gets an `InvalidRequest` that names the field.
 *
 * test/full/runtime/spaces/move.test.ts tests this route through the client. docs/reference/HTTP.md is generated from the
 * routes, and says how to update it.
 */
import type { StockHosts } from '../../../runtime/moves/stocks.ts';
import { transferOf } from '../data/transfer.ts';
import { TIMEOUT_PARAMETER } from '../consistency-options.ts';
import { type Answer, type Call, json, type Route } from '../route.ts';
import { BOOLEAN, COUNT, list, object, oneOf, orNull, TEXT } from '../schema.ts';
import { hostOf } from '../../../../crdts/handles/host-owner.ts';
import { batchingHostOf } from '../data/store-host.ts';
import type { MoveOptions } from '../../../runtime/moves/move.ts';
import type { ApiStore } from '../../types/api-store.ts';

/** A record that stays in the source. See `LeftRecord`. */
const LEFT_RECORD = object({
  key: TEXT,
  'fields?': list(TEXT),
  type: TEXT,
  reason: oneOf('conflict', 'no-contents', 'changed', 'unvalidated-delete'),
});

/** routes.ts mounts it only under `/v1/spaces/{name}`, so a call always has a space. */
export const MOVE_ROUTE: Route = {
  method: 'POST',
  path: '/v1/move',
  /**
   * It runs one step of a [move](docs/apps/SPACES.md#move-existing-data-into-a-space). Pass `next` as `after` until it
   * is null. Any step can be repeated, also after `OutcomeUnknown`.
   */
  summary: 'Move the next few keys under a prefix here from the default space',
  needs: 'admin',
  query: TIMEOUT_PARAMETER,
  body: object({
    prefix: { ...TEXT, minLength: 1 },
    'keepsPrefix?': { ...BOOLEAN, description: 'By default, the prefix is removed from the keys.' },
    'prefer?': { ...oneOf('source', 'target'), description: 'Which of two different values stays. Default: both.' },
    'addsCounters?': { ...BOOLEAN, description: 'Add a counter or stock to one that the space has of its own.' },
    'stopsAtRules?': {
      ...BOOLEAN,
      description:
        'Fail with `WriteRefused` if there are records to move and the holder has write rules, which would not validate them. Default: true.',
    },
    'after?': { ...TEXT, description: 'The `next` value of the previous step.' },
  }),
  answer: json(object({ moved: COUNT, files: COUNT, left: list(LEFT_RECORD), 'trashed?': COUNT, next: orNull(TEXT) })),
  codes: [
    'BatchTooLarge',
    'FileCorrupt',
    'FileUnavailable',
    'InvalidAmount',
    'InvalidCursor',
    'Leaving',
    'PathTooLong',
    'QuorumImpossible',
    'QuorumNotReached',
    'RecordDamaged',
    'ShareUnreachable',
    'StorageFull',
    'StorageReadOnly',
    'WriteRefused',
  ],
  handle: runMoveStep,
};

/** The pipeline has checked the body against the route's schema. */
type MoveBody = Pick<MoveOptions, 'prefix' | 'keepsPrefix' | 'prefer' | 'addsCounters' | 'after'> & {
  readonly stopsAtRules?: boolean;
};

async function runMoveStep({ store: target, space, context, body, query, signal }: Call): Promise<Answer> {
  // The call's store is the space in the URL. That of the context is the member's default space.
  const source = context.store;
  const { stopsAtRules = true, ...choices } = body as MoveBody;
  const hasRules = context.hasRules || source.status().writeRules === 'missing';
  const options: MoveOptions = {
    ...choices,
    hosts: hostsOf(source, target, space as string),
    // A move bypasses write rules. The step throws only once it finds a record, so a finished move can be repeated.
    refusesRecords: stopsAtRules && hasRules,
    hasRules,
    timeoutMs: query.number('timeoutMs'),
    signal: signal(),
  };
  // A space's `FileTransfer` has both its node and its files, and a step needs both. A leaf or a read-only store throws here.
  return { json: await transferOf(source).moveTo(transferOf(target), options) };
}

/** Stocks and deadlines cannot be copied record by record. They move through the hosts of the two spaces. */
function hostsOf(source: ApiStore, target: ApiStore, targetName: string): StockHosts {
  const sourceHost = hostOf(source);
  // A member's share manager can also fetch shares from other replicas, which the type of a host does not say.
  const manager = sourceHost.stocks as StockHosts['manager'];
  return { source: sourceHost, target: batchingHostOf(target), space: targetName, manager };
}
