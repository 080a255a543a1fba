/**
 * Decides when a page shows the notice of unsaved work. A page loads the last three parts only when there is such work.
 *
 *     lost-texts.ts   finds the texts that lose to a concurrent edit
 *     outbox.ts       follows the files that wait for their upload
 *     places.ts       keeps the spaces with unsaved work open
 *     items.ts        turns their work into sentences and actions (work.ts)
 *     panel.ts        the elements
 */
import type { Store } from '../../api/store/store.ts';
import { checkOptions } from '../../platform/system/checks.ts';
import { collectionsInUse, onCollectionsInUse } from '../collections/in-use.ts';
import { isWithheld } from '../files/withheld.ts';
import { attentionOf } from '../live/attention.ts';
import { type Hub, hubOf } from '../live/hub.ts';
import { liveStatus } from '../live/status.ts';
import { LostTexts } from './lost-texts.ts';
import { followOutbox } from './outbox.ts';
import type { NoticeTexts } from './texts.ts';

export interface NoticeOptions {
  /** Replaces some of the English texts. */
  readonly texts?: Partial<NoticeTexts> | undefined;
}

/** The pause after the notice's code has failed to load. */
const RETRY_MS = 5_000;

const notices = new WeakMap<Hub, { count: number; readonly end: () => void }>();

/**
 * Shows a notice while the store or one of its spaces has unsaved work that the app does not list itself. The providers call this.
 * Returns a function that ends it. Several calls share one notice, with the options of the first. Outside a page it does nothing.
 * Throws `InvalidOption`.
 */
export function showUnsaved(store: Store, options: NoticeOptions = {}): () => void {
  checkOptions(options, ['texts']);
  const hub = hubOf(store);
  if (typeof document === 'undefined' || hub.source.isClosed) return () => {};
  const notice = notices.get(hub) ?? { count: 0, end: start(store, hub, options) };
  notices.set(hub, notice);
  notice.count++;
  let isEnded = false;
  const end = (): void => {
    if (isEnded) return;
    isEnded = true;
    store.off('closing', end);
    if (--notice.count > 0) return;
    notices.delete(hub);
    notice.end();
  };
  store.on('closing', end);
  return end;
}

/** Like `showUnsaved`, for a provider's store and its option `notice`. */
export const showProvided = (store: Store | undefined, option: boolean | NoticeOptions = true): (() => void) =>
  store === undefined || option === false ? () => {} : showUnsaved(store, option === true ? {} : option);

function start(store: Store, root: Hub, { texts }: NoticeOptions): () => void {
  const lost = new Map<Hub, LostTexts>();
  let hasFiles = false;
  let close: (() => void) | undefined;

  const count = (): void => {
    for (const [hub, { all }] of lost) if (hub !== root) attentionOf(hub.source).isNeeded = all.length > 0;
    attentionOf(root.source).isNeeded = hasFiles || [...lost.values()].some(({ all }) => all.length > 0);
  };
  const forget = (hub: Hub): void => {
    lost.get(hub)?.end();
    lost.delete(hub);
    attentionOf(hub.source).isNeeded = false;
  };
  const followSpaces = (): void => {
    for (const hub of lost.keys()) if (!collectionsInUse.has(hub)) forget(hub);
    for (const hub of collectionsInUse.keys()) {
      const { isLeaf, store: space } = hub.source;
      if (!lost.has(hub) && isLeaf && (hub === root || space.status().local)) lost.set(hub, new LostTexts(hub, count));
      lost.get(hub)?.searchSoon();
    }
    count();
  };
  followSpaces();

  const stops = [
    onCollectionsInUse(followSpaces),
    // The status counts the files of the default space only in a page that uses `device`, whose code is large.
    followOutbox(root.source, (uploads) => {
      hasFiles = uploads.some((upload) => isWithheld(upload, false));
      count();
    }),
    liveStatus(store).subscribe(({ needsAttention }) => {
      if (needsAttention) return void (close ??= openPanel(store, lost, texts));
      close?.();
      close = undefined;
    }),
  ];
  return () => {
    for (const stop of stops) stop();
    for (const hub of [...lost.keys(), root]) forget(hub);
    close?.();
  };
}

/** Returns a function that closes it. */
function openPanel(store: Store, lost: ReadonlyMap<Hub, LostTexts>, texts: NoticeOptions['texts']): () => void {
  let isClosed = false;
  let close: (() => void) | undefined;
  const load = (isFirst: boolean): void =>
    void import('./panel.ts').then(
      ({ showPanel }) => isClosed || (close = showPanel(store, lost, texts)),
      (error: unknown) => {
        if (isFirst) console.warn('hearsay: the notice of unsaved work failed to load. The work is kept.', error);
        setTimeout(() => isClosed || load(false), RETRY_MS);
      },
    );
  load(true);
  return () => {
    isClosed = true;
    close?.();
  };
}
