/** Opens, closes and declines a member's recovery window, and adds its progress to the status (src/core/replica/recovery/). */
import type { Edit } from '../../../../crdts/engine/engine.ts';
import {
  isWindowOpen,
  type RecoveryDevice,
  type RecoveryWindow,
  setWindow,
  WINDOW,
  WINDOW_MS_DEFAULT,
  WINDOW_MS_MAX,
  windowIn,
} from '../../../core/cluster/recovery-window.ts';
import {
  ASK,
  DOUBTS,
  SETTLED,
  settleAll,
  type SuspendedRight,
  suspendedIn,
} from '../../../core/cluster/rights-changes.ts';
import {
  type Attempt,
  clearList,
  editOfList,
  TURNED_AWAY,
  type TurnedAway,
  turnedAwayIn,
} from '../../../core/cluster/turned-away.ts';
import { hex } from '../../../core/protocol/terms.ts';
import {
  concernsDevices,
  devicesOf,
  isWriterOfSpaces,
  noteReturn,
  returnOf,
} from '../../../core/replica/recovery/devices.ts';
import { isUser } from '../../../platform/auth/issuer.ts';
import { check, checkInteger, checkOptions } from '../../../platform/system/checks.ts';
import { noteCipherOf } from '../../../runtime/keys/note-cipher.ts';
import { now } from '../../../runtime/node/node.ts';
import type { RecoveryOperator, RecoveryOptions, RecoveryStatus } from '../../types/recovery.ts';
import type { StoreStatus } from '../../types/status.ts';
import type { LocalSpace } from '../space/local-space.ts';
import type { Feature } from './feature.ts';

const USERS_MAX = 1_000;
/** The most devices of each state that a status lists. */
const LISTED_MAX = 500;
/** With more devices than that, reading them takes at most a twentieth of the member's time. */
const PAUSE_FACTOR = 20;

export interface RecoveryFeature extends Feature {
  readonly operator: RestoringOperator;
}

/** What `store.recovery` is, for take-over.ts. */
export interface RestoringOperator extends RecoveryOperator {
  /** Replaces any window by the note that the cluster was restored, and that the operator has yet to decide. */
  leaveUndecided(): Promise<void>;
}

type Progress = Pick<RecoveryStatus, 'devices' | 'returnedCount' | 'awaitedCount'>;

export function memberRecovery(space: LocalSpace, randomBytes: (count: number) => Uint8Array): RecoveryFeature {
  const { node, replica, config } = space;
  /** Reading it takes time for each leaf that has ever written. It is not read again before `keptUntilMs`. */
  let last: { readonly id: string; readonly progress: Progress; readonly keptUntilMs: number } | undefined;
  let isOutdated = false;
  /** Undefined after a change. A repeated scrape of the metrics must read no stored data. */
  let shown: RecoveryWindow | null | undefined;
  /** Undefined after a change, which includes the removal of an expired entry. */
  let turnedAway: TurnedAway[] | undefined;
  /** Undefined after a change. */
  let suspended: SuspendedRight[] | undefined;
  if (config.keyring !== null) replica.recovery?.rightsNotes.sealWith(noteCipherOf(config.keyring));
  replica.changeListeners.add((path) => {
    if ([ASK, DOUBTS, SETTLED].some((prefix) => path.startsWith(prefix))) suspended = undefined;
    if (path.startsWith(TURNED_AWAY)) turnedAway = undefined;
    if (path === WINDOW) shown = undefined;
    isOutdated ||= last !== undefined && concernsDevices(path);
  });

  const progressIn = (window: RecoveryWindow): Progress => {
    const startMs = performance.now();
    if (last?.id === window.id && (!isOutdated || startMs < last.keptUntilMs)) return last.progress;
    const devices = devicesOf(replica.engine, window);
    const pauseMs = devices.length > LISTED_MAX ? PAUSE_FACTOR * (performance.now() - startMs) : 0;
    last = { id: window.id, progress: progressOf(devices), keptUntilMs: startMs + pauseMs };
    isOutdated = false;
    return last.progress;
  };

  const write = async (...edits: Edit[]): Promise<void> => {
    node.checkGuards();
    node.change((_, at) => edits.map((edit) => replica.admin.writeSystem(edit, at)));
    await node.disk.limited(node.flush());
  };

  const writeOutcome = (outcome: 'undecided' | 'declined', durationMs: number): Promise<void> => {
    const openedAtMs = Date.now();
    const closesAtMs = openedAtMs + durationMs;
    node.change((_, at) => clearList(replica.engine).map((edit) => replica.admin.writeSystem(edit, at)));
    return write(setWindow({ id: hex(randomBytes(8)), openedAtMs, closesAtMs, isClosed: true, users: null, outcome }));
  };

  const operator: RestoringOperator = {
    open: async (options = {}) => {
      const { durationMs, users } = checkRecovery(options);
      space.checkOpen();
      node.disk.checkRoom();
      const nowMs = Date.now();
      const before = windowIn(replica.engine);
      const { id, openedAtMs } =
        before !== null && isWindowOpen(before, nowMs) ? before : { id: hex(randomBytes(8)), openedAtMs: nowMs };
      const closesAtMs = nowMs + durationMs;
      await write(setWindow({ id, openedAtMs, closesAtMs, isClosed: false, users }));
      config.logger.warn({ closesAt: new Date(closesAtMs).toISOString(), users }, 'the recovery window is open');
    },
    close: async () => {
      space.checkOpen();
      const before = windowIn(replica.engine);
      if (before === null || before.isClosed) return;
      // This may use the margin of a full disk, because a device may be filling it.
      await write(setWindow({ ...before, closesAtMs: Math.min(before.closesAtMs, Date.now()), isClosed: true }));
      config.logger.info({}, 'the recovery window is closed');
    },
    decline: async () => {
      space.checkOpen();
      node.disk.checkRoom();
      await writeOutcome('declined', 0);
      config.logger.warn({}, 'the saved data that only devices have is given up');
    },
    resume: async (user) => {
      check('user', user, isUser(user), 'a user id');
      space.checkOpen();
      node.disk.checkRoom();
      await write(...settleAll(replica.engine, user));
      config.logger.warn({ user }, 'the suspended rights of a user apply again');
    },
    leaveUndecided: () => writeOutcome('undecided', WINDOW_MS_DEFAULT),
  };

  const status = (): Pick<StoreStatus, 'recovery' | 'turnedAway' | 'suspended'> => {
    // A store that is closing may have released its storage.
    if (node.state !== 'open') return {};
    const window = shown === undefined ? (shown = windowIn(replica.engine)) : shown;
    turnedAway ??= turnedAwayIn(replica.engine, Date.now());
    suspended ??= suspendedIn(replica.engine);
    const listed = { ...(turnedAway.length > 0 && { turnedAway }), ...(suspended.length > 0 && { suspended }) };
    if (window === null || window.outcome !== undefined) return listed;
    const { openedAtMs, closesAtMs, users } = window;
    const progress = progressIn(window);
    const isOpen = isWindowOpen(window, Date.now());
    return { recovery: { isOpen, openedAtMs, closesAtMs, users, ...progress }, ...listed };
  };
  return { operator, status };
}

/** Notes the return of a device that is awaited because it has written to named spaces. It may have no other link. */
export function noteSpaceReturn({ node, replica }: LocalSpace, window: string, device: RecoveryDevice): void {
  if (node.state !== 'open') return;
  node.run(() => {
    const { engine, admin } = replica;
    if (isWriterOfSpaces(engine.store, device.node) && returnOf(engine, window, device.node) === null)
      admin.writeSystem(noteReturn(window, device), now());
  });
}

/** Lists a device that keeps saved data of a named space which the cluster lacks, or removes its entry. */
export function noteKeeping({ node, replica }: LocalSpace, attempt: Attempt, isKeeping: boolean): void {
  if (node.state !== 'open') return;
  node.run(() => {
    const edit = editOfList(replica.engine, attempt, isKeeping, Date.now());
    if (edit !== null) replica.admin.writeSystem(edit, now());
  });
}

/** Throws `InvalidOption`. */
export function checkRecovery(options: RecoveryOptions): { durationMs: number; users: string[] | null } {
  checkOptions(options, ['durationMs', 'users']);
  const { durationMs = WINDOW_MS_DEFAULT, users } = options;
  checkInteger('durationMs', durationMs, 1, WINDOW_MS_MAX);
  if (users === undefined) return { durationMs, users: null };
  const isList = Array.isArray(users) && users.length > 0 && users.length <= USERS_MAX && users.every(isUser);
  check('users', users, isList, `a list of 1–${USERS_MAX} user ids`);
  return { durationMs, users: [...new Set(users)] };
}

function progressOf(all: readonly RecoveryDevice[]): Progress {
  const returned = all.filter(({ state }) => state === 'returned');
  const awaited = all.filter(({ state }) => state !== 'returned');
  return {
    devices: [...returned.slice(0, LISTED_MAX), ...awaited.slice(0, LISTED_MAX)],
    returnedCount: returned.length,
    awaitedCount: awaited.length,
  };
}
