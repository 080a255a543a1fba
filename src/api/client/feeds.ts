/** `client.feed` and `client.feeds`. A feed loads its code (feed-gateway.ts) on first use, to keep bundles small. */
import type { Feed, FeedOptions, FeedStatus } from '../../runtime/feed/contract.ts';
import type { CallOptions } from './requests.ts';
import type { Sender } from './sender.ts';

/** The operator's calls, as in `store.feeds`. */
export interface RemoteFeeds {
  /** Returns the feeds and their lag, by name. */
  list(options?: CallOptions): Promise<readonly FeedStatus[]>;
  /** Forgets a feed and its position. Resolves with false if there is none. Needs mode admin. Throws `FeedInUse`. */
  delete(name: string, options?: CallOptions): Promise<boolean>;
}

export const remoteFeeds = (sender: Sender): RemoteFeeds => ({
  list: async (options) =>
    (await sender.ask<{ items: FeedStatus[] }>('GET', '/v1/feeds', { signal: options?.signal })).json.items,
  delete: async (name, options) =>
    (await sender.ask<{ isDeleted: boolean }>('DELETE', '/v1/feeds', { signal: options?.signal, query: { name } })).json
      .isDeleted,
});

/** Invalid arguments reject the first `next`. */
export function lazyFeed(sender: Sender, name: string, options?: FeedOptions): Feed {
  let real: Promise<Feed> | undefined;
  const loaded = (): Promise<Feed> =>
    (real ??= import('./feed-gateway.ts').then(({ openFeed }) => openFeed(sender, name, options)));
  const close = (): Promise<void> =>
    loaded().then(
      (feed) => feed.close(),
      () => {},
    );
  const feed: Feed = {
    next: async () => (await loaded()).next(),
    return: () => close().then(() => ({ done: true, value: undefined })),
    close,
    [Symbol.asyncDispose]: close,
    [Symbol.asyncIterator]: () => feed,
  };
  return feed;
}
