/**
 * A story: what the users of `testApp` do, and what happens to their devices. It depends only on the seed and the
 * options. Any subset of its steps is a valid story, which shrinking and `replay` rely on.
 *
 * Tests (test/support/test-app/recorded-stories.ts) and users keep a story as its seed and step numbers. So a change to
 * the order or the number of the random draws changes the stories that they replay.
 */
import { Random } from '../kit/random.ts';
import type { App } from './options.ts';

export type AppEvent =
  /** Runs `count` actions, which the step's seed picks from the version that the device has then. */
  | { readonly type: 'act'; readonly count: number }
  /** Starts one of the option `scripts`, which the step's seed picks. */
  | { readonly type: 'script' }
  | { readonly type: 'undo' }
  | { readonly type: 'redo' }
  /** Each tab acts at almost the same time. The leader then dies at its next message but `messageCount`, if that is set. */
  | { readonly type: 'tabs'; readonly messageCount: number | undefined }
  | { readonly type: 'storage'; readonly fault: 'full' | 'away'; readonly forMs: number }
  /** With `isAhead`, devices first get an event from it that the other members lack. */
  | { readonly type: 'stopMember'; readonly index: number; readonly isAhead: boolean }
  | { readonly type: 'startMembers'; readonly afterMs: number }
  | { readonly type: 'offline'; readonly isSilent: boolean }
  | { readonly type: 'online'; readonly isSlow: boolean }
  /** Goes online, and waits until the device has synced. */
  | { readonly type: 'sync' }
  | { readonly type: 'restart'; readonly isCrash: boolean; readonly version: number }
  /** Uploads over a slow line, which is cut `messageCount` messages after the first that a member has taken. */
  | { readonly type: 'interrupt'; readonly messageCount: number; readonly isLost: boolean }
  | { readonly type: 'rights'; readonly index: number; readonly isRevoked: boolean }
  /** The remaining events occur only with the option `spaces`. */
  | { readonly type: 'closeSpace'; readonly isDropped: boolean }
  | { readonly type: 'deleteSpace' }
  /** `authorize` gives the user the right with this index in the space from now on. */
  | { readonly type: 'spaceRight'; readonly space: string; readonly index: number; readonly isClosedFirst: boolean }
  /** If the store is destroyed, `next` signs in on the same device. */
  | { readonly type: 'signOut'; readonly isForced: boolean; readonly next: string };

export type Step = AppEvent & {
  /** Its place in the whole story, from 1. */
  readonly number: number;
  /** Names the device, on which another user may have signed in. For a change of rights, it is the user. */
  readonly user: string;
  readonly seed: number;
  /** The index of the tab that the user is in. */
  readonly tab: number;
  /** The time until the next step. */
  readonly pauseMs: number;
};

/** From less than a commit to several anti-entropy rounds. */
const PAUSES_MS = [1, 1, 2, 10, 30, 100, 400, 1_500];

export function storyOf(app: App, seed: number): Step[] {
  const { users, spaces, versions, hasUndo, hasRedo, tabs, members, steps } = app;
  const random = Random.of(seed);
  // The events of spaces have their own source, so that a seed gives an app without spaces the same story as ever.
  const other = Random.of(seed, 4);
  // So do those of `tabs` and `faults`.
  const third = Random.of(seed, 5);
  // Over a distance, users act in bursts, so that a fault finds several pushes in flight.
  const bursts = app.faults.includes('distance') ? Random.of(seed, 7) : null;
  const hasDevices = app.scenario !== 'members';
  const undoing = new Set<string>();
  let [tab, isOutage] = [0, false];
  const offline = new Set<string>();
  // Some stories are calm, so that long sequences of accepted steps occur too.
  const faults = random.pick([0.3, 1, 1, 2]);
  let user = random.pick([...users.keys()]);
  return Array.from({ length: steps }, (_, i) => {
    if (random.chance(0.5)) user = random.pick([...users.keys()]);
    if (tabs > 1 && third.chance(0.2)) tab = third.int(tabs);
    const rightsCount = users.get(user)?.length ?? 1;
    const isOffline = offline.has(user);
    const changing = [...spaces].filter(([, rights]) => (rights.get(user)?.length ?? 0) > 1);
    const [space, spaceRights] = changing.length > 0 ? other.pick(changing) : [''];
    const type = random.weighted<AppEvent['type']>({
      act: 12,
      script: Object.keys(app.scripts).length > 0 ? 6 : 0,
      undo: hasUndo ? 3 : 0,
      offline: isOffline ? 0 : 3 * faults,
      online: isOffline ? 1 : 0.3,
      sync: 1.5,
      restart: hasDevices ? faults : 0,
      interrupt: hasDevices && isOffline ? 2 * faults : 0,
      rights: hasDevices && rightsCount > 1 ? 1.5 * faults : 0,
      closeSpace: spaces.size > 0 ? 4 : 0,
      spaceRight: changing.length > 0 ? 2 * faults : 0,
      signOut: spaces.size > 0 ? (isOffline ? 2 : 0.5) * faults : 0,
      redo: hasRedo && undoing.has(user) ? 12 : 0,
      tabs: tabs > 0 ? 3 * faults : 0,
      storage: app.faults.includes('storage') ? 1.5 * faults : 0,
      stopMember: app.faults.includes('outage') ? (isOutage ? 0.3 : 3) : 0,
      startMembers: isOutage ? 1.5 : 0,
      deleteSpace: app.faults.includes('deletedSpace') && i > steps / 3 ? 1 : 0,
    });
    const events: { [Type in AppEvent['type']]: Omit<Extract<AppEvent, { type: Type }>, 'type'> } = {
      act: { count: isOffline && random.chance(0.2) ? random.between(3, 15) : (bursts?.pick([1, 1, 3, 5]) ?? 1) },
      script: {},
      undo: {},
      redo: {},
      tabs: { messageCount: third.chance(0.7) ? third.int(6 * tabs + 1) : undefined },
      storage: { fault: third.pick(['full', 'away'] as const), forMs: third.pick([20, 1_000, 1_000, 6_000]) },
      stopMember: { index: third.int(members), isAhead: third.chance(0.7) },
      startMembers: { afterMs: third.pick([0, 4_000, 40_000, 40_000]) },
      deleteSpace: {},
      offline: { isSilent: random.chance(0.3) },
      online: { isSlow: random.chance(0.4) },
      sync: {},
      restart: { isCrash: random.chance(0.6), version: random.int(versions.length) },
      interrupt: { messageCount: random.pick([0, 0, 1, 3]), isLost: random.chance(0.6) },
      rights: { index: random.int(rightsCount), isRevoked: random.chance(0.5) },
      closeSpace: { isDropped: other.chance(0.15) },
      spaceRight: { space, index: other.int(spaceRights?.get(user)?.length ?? 1), isClosedFirst: other.chance(0.5) },
      signOut: { isForced: other.chance(0.3), next: other.pick([...users.keys()]) },
    };
    const event = { type, ...events[type] } as AppEvent;
    if (type === 'undo') undoing.add(user);
    if (type === 'act' || type === 'redo') undoing.delete(user);
    if (type === 'stopMember' || type === 'startMembers') isOutage = type === 'stopMember';
    if (type === 'offline') offline.add(user);
    if (type === 'online' || type === 'sync' || (event.type === 'interrupt' && event.isLost)) offline.delete(user);
    return { ...event, number: i + 1, user, tab, seed: random.int(2 ** 32), pauseMs: random.pick(PAUSES_MS) };
  });
}
