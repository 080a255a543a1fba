/** The operator's routes for the recovery window. */
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { WINDOW_MS_MAX } from '../../../core/cluster/recovery-window.ts';
import type { RecoveryOperator, RecoveryOptions } from '../../types/recovery.ts';
import { type Answer, type Call, json, type Route } from '../route.ts';
import { BOOLEAN, COUNT, DEVICE_NAME, ID, integer, list, NUMBER, object, oneOf, orNull, TEXT } from '../schema.ts';

export const RECOVERY_STATUS = object(
  {
    isOpen: BOOLEAN,
    openedAtMs: NUMBER,
    closesAtMs: NUMBER,
    users: orNull(list(TEXT)),
    devices: list(
      object({
        node: ID,
        name: TEXT,
        'deviceName?': DEVICE_NAME,
        user: orNull(TEXT),
        state: oneOf('returned', 'returning', 'awaited'),
        recordCount: COUNT,
        returnedAtMs: orNull(NUMBER),
      }),
    ),
    returnedCount: COUNT,
    awaitedCount: COUNT,
  },
  { title: 'RecoveryStatus', description: '`RecoveryStatus` in the library. Only mode `admin` sees it.' },
);

const ANSWER = json(object({ recovery: orNull(RECOVERY_STATUS) }));

export const RECOVERY_ROUTES: readonly Route[] = [
  {
    method: 'GET',
    path: '/v1/recovery',
    /** `recovery` is null if no window is open, and none has been in the last 30 days. */
    summary: 'Get the recovery window, and the devices that have returned or are awaited',
    needs: 'admin',
    answer: ANSWER,
    codes: ['StorageReadOnly'],
    handle: (call) => answerAfter(call, () => {}),
  },
  {
    method: 'PUT',
    path: '/v1/recovery',
    /**
     * Devices then [return what a restored cluster lacks](docs/lan/RECOVERY.md), and write rules do not validate that. A
     * modified client can meanwhile write anything that its token permits. If the window is open already, this replaces
     * its end and its users.
     */
    summary: 'Open the recovery window',
    needs: 'admin',
    body: object({
      'durationMs?': { ...integer(1, WINDOW_MS_MAX), description: 'How long it stays open. Default: 7 days.' },
      'users?': { ...list(TEXT, { minItems: 1 }), description: 'Admit only their devices. Default: every device.' },
    }),
    answer: ANSWER,
    codes: ['InvalidOption', 'StorageFull', 'StorageReadOnly'],
    handle: (call) => answerAfter(call, (recovery) => recovery.open(call.body as RecoveryOptions)),
  },
  {
    method: 'DELETE',
    path: '/v1/recovery',
    /** The other members close it when they learn of that. It can be repeated. */
    summary: 'Close the recovery window',
    needs: 'admin',
    answer: ANSWER,
    codes: ['StorageReadOnly'],
    handle: (call) => answerAfter(call, (recovery) => recovery.close()),
  },
  {
    method: 'POST',
    path: '/v1/recovery/decline',
    /**
     * Devices then revert what the write rules refuse, and erase what they have no right to. That cannot be undone. It closes
     * an open window.
     */
    summary: 'Give up the saved data that only devices have',
    needs: 'admin',
    answer: ANSWER,
    codes: ['StorageFull', 'StorageReadOnly'],
    handle: (call) => answerAfter(call, (recovery) => recovery.decline()),
  },
  {
    method: 'POST',
    path: '/v1/recovery/resume',
    /** `authorize` then decides again. First repeat the changes that the backup lacks. */
    summary: "End the suspension of a user's rights",
    needs: 'admin',
    body: object({ user: TEXT }),
    answer: ANSWER,
    codes: ['InvalidOption', 'StorageFull', 'StorageReadOnly'],
    handle: (call) => answerAfter(call, (recovery) => recovery.resume((call.body as { user: string }).user)),
  },
];

async function answerAfter({ store }: Call, change: (recovery: RecoveryOperator) => unknown): Promise<Answer> {
  // The store of a leaf throws `NotPermitted` here.
  const { recovery } = store;
  if (recovery === undefined)
    throw new HearsayError('StorageReadOnly', 'Only a running member has a recovery window. Start it.');
  await change(recovery);
  return { json: { recovery: store.status().recovery ?? null } };
}
