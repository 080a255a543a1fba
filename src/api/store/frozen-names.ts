/**
 * The internal names that must not change, because code of another release uses them.
 *
 * An app may bundle `hearsay/live`, `/collections`, `/files` or another entry point, and import `open` from the node that
 * serves it (`/hearsay/`). After an upgrade of that node, a released bundle works on a store of this release. It reaches the
 * store's internals through `hostOf`, and it reads, calls or assigns the members below by name. The compiler does not see
 * those callers, so a rename would break them without any error here.
 *
 * - You may add members to these types. You may not rename or remove a listed one, or change what it means.
 * - When an entry point begins to use another member, list it here.
 * - The fields of the plain values that pass through these members are frozen too, and so is the kind `TOMBSTONE`.
 * - So are the names of a space's events, including the internal `stopped` (space/backend.ts).
 * - Tabs of different releases share no objects. They exchange the messages and method names of src/browser/tabs/tabs.ts,
 *   which are frozen as a protocol is.
 *
 * No code imports this file. test/full/project/frozen-names.test.ts holds the list to the stores of earlier releases, and runs
 * their entry points on a store of this one.
 */
import type { Clock } from '../../../crdts/causality/clock.ts';
import type { DeadlineHost } from '../../../crdts/deadlines/deadline-host.ts';
import type { Engine } from '../../../crdts/engine/engine.ts';
import type { Lists } from '../../../crdts/lists/list-counts.ts';
import type { Positions } from '../../../crdts/lists/positions.ts';
import type { OrderedStore } from '../../../crdts/ordered/store.ts';
import type { Entry, StoredRecord } from '../../../crdts/records/record.ts';
import type { Decision, Edit } from '../../../crdts/records/records.ts';
import type { Ledger } from '../../../crdts/stocks/stock-ledger.ts';
import type { IndexSet, IndexSets } from '../../core/replica/data/index-sets.ts';
import type { Replica } from '../../core/replica/replica.ts';
import type { SpaceReader, ValidationState } from '../../core/replica/rules/validation/reader.ts';
import type { BatchRule, Change, ProposedBatch, RestoreOf } from '../../core/replica/rules/validation/rule.ts';
import type { Write } from '../../runtime/node/write.ts';
import type { RemoteRows } from '../client/rows.ts';
import type { FilesFeature, TrashFeature } from './features/feature.ts';
import type { KeyHook, LeafBookkeeping, Observed, Observer, SpaceContext } from './space/context.ts';
import type { WritingHost } from './space/store-host.ts';
import type { SpaceStocks } from './space/taking.ts';

/** Compiles only while `Type` has each of the names. */
const membersOf = <Type>(...names: readonly (keyof Type & string)[]): readonly string[] => names;

/** Each key is the way from a store to the object, or the name of a type whose values pass through those objects. */
export const FROZEN_NAMES: Readonly<Record<string, readonly string[]>> = {
  /** The protected field of `HostOwner`, which every store, space and view has. */
  store: ['host'],
  'store.host': membersOf<WritingHost>(
    'entries',
    'scan',
    'revision',
    'rowAt',
    'pageOfRows',
    'unapplied',
    'nowMs',
    'isClosed',
    'check',
    'checkReadable',
    'write',
    'removeUnder',
    'batch',
    'taking',
    'context',
    'lists',
    'positions',
    'stocks',
  ),
  'store.host.lists': membersOf<Lists>('changed', 'isEmpty', 'countsOf', 'mayExpire', 'forget'),
  'store.host.positions': membersOf<Positions>('between'),
  'store.host.stocks': membersOf<SpaceStocks>(
    'holder',
    'receiver',
    'writer',
    'ledgerOf',
    'isFenced',
    'isRemote',
    'reserve',
    'release',
  ),
  'store.host.context': membersOf<SpaceContext>(
    'space',
    'features',
    'trash',
    'observed',
    'observer',
    'notes',
    'skipped',
    'unwritten',
    'flushTab',
    'isBehindLeader',
    'isDestroyed',
  ),
  'store.host.context.features.files': membersOf<FilesFeature>(
    'ask',
    'dial',
    'hash',
    'outbox',
    'isHashNative',
    'name',
    'space',
  ),
  'store.host.context.trash': membersOf<TrashFeature>('use', 'useWithoutTrash'),
  'store.host.context.notes': membersOf<LeafBookkeeping>(
    'changeRefusals',
    'forget',
    'pendingWriteOf',
    'sendUndoNote',
    'unsentDots',
  ),
  'store.host.context.skipped': membersOf<SpaceContext['skipped']>('add'),
  'store.host.context.unwritten': membersOf<SpaceContext['unwritten']>('hold', 'keys'),
  /** The bundle assigns this object, and the store calls it. */
  'store.host.context.observer': membersOf<Observer>('aroundWrite', 'pathsChanged', 'withdrawn', 'moved', 'destroyed'),
  'store.host.context.observed': membersOf<Observed>(
    'engine',
    'indexSets',
    'interests',
    'history',
    'rules',
    'firstOpenEvent',
    'isDirty',
    'isDoubtful',
    'isMirror',
  ),
  'store.host.context.observed.history': membersOf<NonNullable<Observed['history']>>('runs'),
  'store.host.context.observed.rules': membersOf<NonNullable<Observed['rules']>>('runner'),
  'store.host.context.observed.rules.runner': membersOf<NonNullable<Observed['rules']>['runner']>('isRunning'),
  'store.host.context.observed.indexSets': membersOf<IndexSets>('add', 'drop', 'open', 'sets', 'update', 'wordBudget'),
  /** The bundle assigns `changing`, here and in the engine's store, so both must stay fields. */
  'store.host.context.observed.engine': membersOf<Engine>(
    'read',
    'records',
    'storedRecord',
    'storedRows',
    'wholeRows',
    'walk',
    'store',
    'changing',
    'actor',
    'clock',
    'causalContext',
    'hasCausalContext',
    'isAwaited',
    'isWidened',
    'expired',
    'mayHaveDeadlines',
  ),
  'store.host.context.observed.engine.store': membersOf<OrderedStore & KeyHook>(
    'get',
    'put',
    'delete',
    'range',
    'changing',
  ),
  'store.host.context.observed.engine.clock': membersOf<Clock>(
    'has',
    'contains',
    'isEmpty',
    'max',
    'forEach',
    'write',
    'clone',
    'add',
    'addAll',
    'remove',
    'intersect',
    'minus',
  ),
  /** A bundle passes a clock of its own release to `engine.walk`, which calls these on it. */
  Clock: membersOf<Clock>('actors', 'firstRun', 'remove'),
  Write: membersOf<Write>('then', 'catch', 'dots', 'currentDots', 'currentTime', 'hasMade', 'waitingFor'),
  DeadlineHost: membersOf<DeadlineHost<never>>('plainHost'),
  Entry: membersOf<Entry>('actor', 'n', 'time', 'kind', 'body', 'expires'),
  StoredRecord: membersOf<StoredRecord>('entries', 'liveOf', 'summary', 'tombstones'),
  Edit: membersOf<Edit>('path', 'decide', 'dependsOn', 'isOwnOnly', 'origin'),
  Decision: membersOf<Decision>('keep', 'kind', 'body', 'expires'),
  Ledger: membersOf<Ledger>(
    'exists',
    'amount',
    'holders',
    'shareOf',
    'shortage',
    'shortfall',
    'lackingFor',
    'allowsShortfall',
    'allowShortfall',
    'add',
    'take',
    'takeHappened',
    'give',
  ),
  IndexSet: membersOf<IndexSet>('keeper'),

  /** A bundle of `hearsay/collections` also calls these on a client of another release. */
  RemoteRows: membersOf<RemoteRows>(
    'get',
    'insert',
    'update',
    'delete',
    'batch',
    'several',
    'whole',
    'keys',
    'pages',
    'index',
    'inOneTurn',
    'inSession',
  ),

  // A member's rules may come from another release too, such as the one that an app's file of rules imports.
  BatchRule: membersOf<BatchRule>('judgeBatch', 'definitions', 'keepIndexes', 'needsRestores', 'allowsCall'),
  ProposedBatch: membersOf<ProposedBatch>(
    'changes',
    'discard',
    'isOwn',
    'reader',
    'restoreOf',
    'rules',
    'space',
    'token',
  ),
  RestoreOf: membersOf<RestoreOf>('wasClearedWith', 'wasDeletedByUser'),
  Change: membersOf<Change>('path', 'before', 'after', 'added'),
  SpaceReader: membersOf<SpaceReader>('after', 'countReads', 'judging', 'overlaid', 'records'),
  ValidationState: membersOf<ValidationState>('awaitsIndex', 'indexes'),
  /** On a member, `context.observed` is the replica. */
  Replica: membersOf<Replica>('removals'),
  Removals: membersOf<Replica['removals']>('notes'),
  PendingRemovals: membersOf<Replica['removals']['notes']>('all'),
};
