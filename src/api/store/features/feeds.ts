/** The change feeds of a member: `store.feed` and `store.feeds`. src/runtime/feed/ has the parts. */
import { setMaxListeners } from 'node:events';
import { PATHS_END } from '../../../../crdts/engine/engine.ts';
import { hasCode } from '../../../../crdts/errors/error.ts';
import { keysPrefix, type Path } from '../../../../crdts/encoding/path.ts';
import { storeClosed } from '../../../platform/storage/refusals.ts';
import { systemEnvironment } from '../../../runtime/coordination/system.ts';
import { feedOpener } from '../../../runtime/feed/consumer.ts';
import { Feeds } from '../../../runtime/feed/feeds.ts';
import { feedLeases } from '../../../runtime/feed/leases.ts';
import {
  FEED_LIMITS,
  type FeedHome,
  type FeedLimits,
  type FeedMember,
  type FeedReplica,
  type FeedSpaces,
} from '../../../runtime/feed/member.ts';
import { serveTunnel } from '../../../runtime/feed/tunnel.ts';
import type { Driver } from '../../../runtime/spaces/driver.ts';
import type { MemberSpaces } from '../../../runtime/spaces/member-spaces.ts';
import type { LocalSpace } from '../space/local-space.ts';
import type { FeedsFeature } from '../store.ts';
import type { AgreementFeature } from './feature.ts';
import type { SpaceCopy } from './space-copy.ts';

export interface MemberFeeds extends FeedsFeature {
  readonly gateway: Feeds;
}

/** `space` is the default space. */
export function memberFeeds(
  space: LocalSpace,
  spaces: MemberSpaces,
  agreement: AgreementFeature,
  limits: FeedLimits = FEED_LIMITS,
): MemberFeeds {
  const { node } = space;
  const watches = new Map<() => void, Path>();
  const member: FeedMember = {
    environment: systemEnvironment,
    limits,
    home: homeOf(space, limits, watches),
    spaces: spacesOf(spaces, limits),
    node: () => node.id,
    lost: () =>
      node
        .status()
        .members.filter(({ isSelf, peer }) => !isSelf && (peer === null || (peer.state ?? 'alive') !== 'alive'))
        .map((each) => each.node),
  };
  const closed = new AbortController();
  setMaxListeners(0, closed.signal);
  const feeds = new Feeds(
    member,
    feedLeases({
      isAlone: () => node.quorum.memberCount === 1 && agreement.operator.status().state === 'off',
      lease: (name) => agreement.calls.lease(name),
      closed: closed.signal,
    }),
  );
  spaces.onTunnel('feed', (channel, header) => serveTunnel(member, channel, header));
  space.emitter.on('closing', () => feeds.close());
  space.emitter.on('stopped', () => closed.abort(node.failure ?? storeClosed()));
  return {
    gateway: feeds,
    open: feedOpener(feeds),
    operator: { list: () => feeds.list(), delete: (name) => feeds.delete(name) },
    pathsChanged: (paths) => {
      for (const [changed, prefix] of watches) if (paths?.some((path) => path.startsWith(prefix)) !== false) changed();
    },
  };
}

const replicaOf = ({ node, replica }: LocalSpace, { quorumMs }: FeedLimits): FeedReplica => ({
  engine: replica.engine,
  bases: replica.bases,
  batchClosed: (read) => node.batchClosed(read),
  replicated: (clock) => node.quorum.replicate(clock, { timeoutMs: quorumMs }),
});

function homeOf(space: LocalSpace, limits: FeedLimits, watches: Map<() => void, Path>): FeedHome {
  const { node } = space;
  const timeoutMs = limits.quorumMs;
  return {
    ...replicaOf(space, limits),
    refresh: () => node.quorum.pull({ start: '', end: PATHS_END }, { timeoutMs }),
    awaitClock: async (clock) => {
      try {
        await node.quorum.catchUp({ clock, isWhole: true }, { timeoutMs });
        return true;
      } catch (error) {
        if (hasCode(error, ['Timeout'])) return false;
        throw error;
      }
    },
    write: async (edits) => (await node.write(edits)).replicated({ copies: 'quorum', timeoutMs }),
    watch: (prefix, changed) => {
      watches.set(changed, keysPrefix(prefix));
      return () => void watches.delete(changed);
    },
  };
}

function spacesOf(spaces: MemberSpaces, limits: FeedLimits): FeedSpaces {
  const { running } = spaces;
  return {
    areRestored: () => running.areRestored,
    whenOn: (signal) => running.whenOn({ signal }),
    call: (action) => running.on().call(action),
    look: (action) => action((running.driver as Driver).machine),
    replicaOf: (copy) => replicaOf((copy as SpaceCopy).space, limits),
    peers: () => running.peers(),
    tunnel: (node, header) => spaces.tunnel(node, 'feed', header),
    watch: (changed) => {
      const watch = { changed, end: () => {} };
      running.watches.add(watch);
      return () => void running.watches.delete(watch);
    },
  };
}
