/**
 * The *recovery window*: the time after a restore in which members take back what devices hold, without asking the write
 * rules. It is one system record of the default space, which holds for all spaces and reaches no leaf.
 *
 * ⚑ window-closed: only a member writes the record, and only for its operator. If members disagree, the window is closed.
 */
import type { Edit, Engine } from '../../../crdts/engine/engine.ts';
import { hasCode } from '../../../crdts/errors/error.ts';
import { type Path, SYSTEM } from '../../../crdts/encoding/path.ts';
import { type Entry, ofKind } from '../../../crdts/records/record.ts';
import { byPrecedence, decodeValue, setRegister } from '../../../crdts/types/register.ts';

/** Inside `MOVE_NOTES` (replica/data/expiry.ts), where members remove the expired records. */
export const RECOVERY: Path = `${SYSTEM}vw`;
export const WINDOW: Path = `${RECOVERY}w`;

const DAY_MS = 86_400_000;
/** Long enough for a device that is off over a weekend or a short trip. */
export const WINDOW_MS_DEFAULT = 7 * DAY_MS;
export const WINDOW_MS_MAX = 90 * DAY_MS;
/** How long the status goes on reporting a window that has closed. */
export const WINDOW_REPORT_MS = 30 * DAY_MS;

export interface RecoveryWindow {
  /** 16 hexadecimal digits. A device returns its data once for each id. */
  readonly id: string;
  readonly openedAtMs: number;
  /** Zero or more milliseconds after `openedAtMs`. */
  readonly closesAtMs: number;
  /** The operator has closed it, so no wall clock can open it again. */
  readonly isClosed: boolean;
  /** The users whose devices it admits. Null admits every device, also one whose token has no user. */
  readonly users: readonly string[] | null;
  /**
   * Only in a closed window. `undecided`: the cluster was restored without a window. `declined`: the operator has given up
   * what devices hold.
   */
  readonly outcome?: 'undecided' | 'declined';
}

export interface RecoveryDevice {
  /** The node id. */
  readonly node: string;
  readonly name: string;
  /** The name in its invitation, if it had one and the member knows it. */
  readonly deviceName?: string;
  /** Null if its token has no user, or that is not known yet. */
  readonly user: string | null;
  /** A device is `returning` while some of its named spaces are left. */
  readonly state: 'returned' | 'returning' | 'awaited';
  /** The records that it has sent because a member lacked them. */
  readonly recordCount: number;
  /** Wall-clock time. Null while it is awaited. */
  readonly returnedAtMs: number | null;
}

export const isWindowOpen = (window: RecoveryWindow, nowMs: number): boolean =>
  !window.isClosed && nowMs < window.closesAtMs;

/** Whether devices may still return changes. Meanwhile members free nothing that is older than the window. */
export const awaitsDevices = (window: RecoveryWindow, nowMs: number): boolean =>
  (!window.isClosed || window.outcome === 'undecided') && nowMs < window.closesAtMs;

export const admitsUser = ({ users }: RecoveryWindow, user: string | null | undefined): boolean =>
  users === null || (typeof user === 'string' && users.includes(user));

/** Returns the latest window, open or not. Returns null if there is none, or its record is corrupt. */
export function windowIn(engine: Engine): RecoveryWindow | null {
  const entries = ofKind(engine.storedRecord(WINDOW)?.entries ?? [], 'live').sort(byPrecedence);
  const windows = entries.flatMap((entry) => windowOf(entry) ?? []);
  return windows.find(({ isClosed }) => isClosed) ?? windows[0] ?? null;
}

export const setWindow = ({ id, openedAtMs, closesAtMs, isClosed, users, outcome }: RecoveryWindow): Edit =>
  setRegister(
    WINDOW,
    [id, openedAtMs, closesAtMs, isClosed, users && [...users], outcome ?? null],
    closesAtMs + WINDOW_REPORT_MS,
  );

function windowOf({ body }: Entry): RecoveryWindow | null {
  const [id, openedAtMs, closesAtMs, isClosed, users, outcome] = itemsOf(body);
  if (typeof id !== 'string' || !/^[\da-f]{16}$/.test(id) || typeof isClosed !== 'boolean') return null;
  if (typeof openedAtMs !== 'number' || typeof closesAtMs !== 'number') return null;
  if (users !== null && !isTextList(users)) return null;
  const window = { id, openedAtMs, closesAtMs, isClosed, users };
  return outcome === 'undecided' || outcome === 'declined' ? { ...window, outcome } : window;
}

export const isTextList = (value: unknown): value is string[] =>
  Array.isArray(value) && value.every((item) => typeof item === 'string');

/** Decodes the list that is the value of a system record. Any other value, or a malformed one, has no items. */
export function itemsOf(body: Uint8Array): readonly unknown[] {
  try {
    const value = decodeValue(body);
    return Array.isArray(value) ? value : [];
  } catch (error) {
    if (hasCode(error, ['Malformed'])) return [];
    throw error;
  }
}
