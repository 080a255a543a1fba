/** The spaces feature of a member: `store.space` and `store.spaces`. src/runtime/spaces/ and space-copy.ts have the parts. */
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { noteKeeping, noteSpaceReturn } from './recovery.ts';
import { windowIn } from '../../../core/cluster/recovery-window.ts';
import { isRevoked } from '../../../core/cluster/revocations.ts';
import { deviceNameOfToken } from '../../../core/cluster/tokens.ts';
import { DOUBT_QUERY, LOST_QUERY } from '../../../core/protocol/lost-spaces.ts';
import { WEIGHT_MAX, WEIGHT_STEPS, ZONE_BYTES_MAX } from '../../../core/protocol/spaces.ts';
import type { Freshness } from '../../../core/replica/members/freshness.ts';
import type { SpacesLimits } from '../../../core/spaces/contract.ts';
import { hasSpaces } from '../../../core/spaces/keys.ts';
import { summarize } from '../../../core/spaces/summary.ts';
import type { Storage } from '../../../platform/storage/contract.ts';
import type { ObservedSpaces } from '../../../platform/telemetry/metrics/observed.ts';
import { check, checkNames, isCount, isText } from '../../../platform/system/checks.ts';
import { noteLateDeletes } from '../../../runtime/moves/delete-notes.ts';
import { checkInCluster } from '../../../runtime/node/departure.ts';
import type { OpenOptions } from '../../../runtime/options/options.ts';
import { CHANGES_QUERY } from '../../../core/protocol/space-changes.ts';
import { changesServer } from '../../../runtime/spaces/leaves/changes-server.ts';
import { doubtServer } from '../../../runtime/spaces/leaves/doubt-server.ts';
import { lostSpacesServer } from '../../../runtime/spaces/leaves/lost-spaces-server.ts';
import type { FeedLimits } from '../../../runtime/feed/member.ts';
import type { DriverLimits } from '../../../runtime/spaces/driver.ts';
import { asksForSpace, SpaceLeafServer } from '../../../runtime/spaces/leaves/server.ts';
import { leavingError, MemberSpaces } from '../../../runtime/spaces/member-spaces.ts';
import type { RightsSettings } from '../../../runtime/spaces/rights/space-rights.ts';
import type { ApiSpace } from '../../types/api-spaces.ts';
import type { MemberStockStatus } from '../../types/status.ts';
import { handOverShares } from './hand-over.ts';
import { StockTally } from './stock-tally.ts';
import { isComposing } from '../space/drafting.ts';
import type { LocalSpace } from '../space/local-space.ts';
import type { Space } from '../space/space-api.ts';
import type { StoreHost } from '../space/store-host.ts';
import type { SpacesFeature, Store } from '../store.ts';
import { LEAF_SPACES } from './refusing.ts';
import type { MemberFiles } from './files.ts';
import type { CopySetting, MemberRuntime, runtimeOf, SpaceCopy } from './space-copy.ts';
import { leaveWhileMoving } from './watched-leave.ts';

export interface MemberSpacesFeature extends SpacesFeature {
  readonly operator: MemberSpaces<ApiSpace>;
  readonly leaves: SpaceLeafServer;
  /** Returns what the metrics read. Undefined until spaces are enabled, and once the node has failed. */
  observe(): ObservedSpaces | undefined;
  /** Returns the `stock` of the store's status. */
  stock(): MemberStockStatus | undefined;
}

export interface SpacesParts extends Pick<CopySetting, 'callsIn' | 'platform' | 'peers' | 'retention' | 'trash'> {
  readonly rights: RightsSettings;
  readonly limits: DriverLimits;
  readonly files: MemberFiles;
  /** The result of `preloadSpaces`. */
  readonly preloaded: typeof runtimeOf | undefined;
}

/** For tests: under this key, the option `spaces` takes all of `SpacesLimits`, and `feed`. */
const LIMITS = Symbol.for('hearsay.spaces.limits');

/** Returns the values of the option `spaces`, and the other options. Throws `InvalidOption`. */
export function splitSpaces(
  options: OpenOptions,
): [limits: DriverLimits & { readonly feed?: FeedLimits }, others: OpenOptions] {
  if (typeof options !== 'object' || options === null || !('spaces' in options)) return [{}, options];
  const { spaces, ...others } = options;
  if (spaces === undefined) return [{}, others];
  check('spaces', spaces, typeof spaces === 'object' && spaces !== null, 'an object such as { loadedMax: 2000 }');
  check('spaces', spaces, options.role !== 'leaf', 'omitted for a leaf');
  checkNames(spaces, ['loadedMax', 'zone', 'weight']);
  const {
    loadedMax,
    zone,
    weight,
    [LIMITS]: forTests = {},
  } = spaces as typeof spaces & { [LIMITS]?: Partial<SpacesLimits> };
  const isZone =
    zone === undefined || (isText(zone) && Buffer.byteLength(zone) <= ZONE_BYTES_MAX && !/\p{Cc}/u.test(zone));
  check('spaces.zone', zone, isZone, `a string of at most ${ZONE_BYTES_MAX} bytes, without control characters`);
  const isWeight =
    weight === undefined || (typeof weight === 'number' && weight >= 1 / WEIGHT_STEPS && weight <= WEIGHT_MAX);
  check('spaces.weight', weight, isWeight, 'a number from 0.001 to 1,000');
  // Every member must compute with the value that is sent.
  const limits = { ...forTests, site: { zone, weight: weight && Math.round(weight * WEIGHT_STEPS) / WEIGHT_STEPS } };
  if (loadedMax === undefined) return [limits, others];
  check('spaces.loadedMax', loadedMax, isCount(loadedMax, 1, 1_000_000), 'an integer from 1 to 1,000,000');
  return [{ ...limits, loadedMax }, others];
}

const importRuntime = async (): Promise<typeof runtimeOf> => (await import('./space-copy.ts')).runtimeOf;

/** Imports the code of spaces if the store has any, because they must start together with it. */
export function preloadSpaces(storage: Storage): Promise<typeof runtimeOf> | undefined {
  return hasSpaces(storage) ? importRuntime() : undefined;
}

/** `space` is the default space. */
export function memberSpaces(space: LocalSpace, parts: SpacesParts): MemberSpacesFeature {
  const { config, storage, host, node } = space;
  const { limits } = parts;
  const { engine, identity } = node.subject();
  const guard = (writer: StoreHost): void => {
    if (member.isLeaving) throw leavingError();
    if (!isComposing) return;
    const hosts = [host, ...Array.from(member.running.loaded, (copy) => (copy as SpaceCopy).space.host)];
    if (hosts.some((other) => other !== writer && other.isBatching))
      throw new HearsayError(
        'CrossSpaceBatch',
        'A batch can write to only one space. Write to the other one after it.',
      );
  };
  node.addGuard(() => checkInCluster(identity));
  noteLateDeletes(space.replica, node, config.logger);
  const tally = new StockTally(node);
  const setting: CopySetting = {
    ...parts,
    moved: ({ name, space: { replica } }) => {
      tally.note(name, replica.stocks);
      for (const duplicate of replica.duplicates?.takeReports() ?? [])
        node.keepAll(() => space.replica.duplicates?.publish(duplicate, Date.now()));
    },
    config,
    guard: (writer) => {
      checkInCluster(identity);
      guard(writer);
    },
    store: () => space.context.space as Store,
    freshness: () => node.freshness() as Freshness,
    files: (site) => filesIn(site),
    isConnected: (peer) => member.running.isConnected(peer),
    host: {
      node: () => node.id,
      cluster: () => node.cluster,
      memberOf: (id) => (id === node.id ? identity.self : identity.nodes().get(id)?.entry),
      isRevoked: (grant) => isRevoked(engine, grant),
      sharedFingerprintVersion: () => identity.sharedFingerprintVersion,
      deviceNameOf: (token) => deviceNameOfToken(engine, token),
      recoveryWindow: () => windowIn(engine),
      deviceReturned: (window, device) => queueMicrotask(() => noteSpaceReturn(space, window, device)),
      deviceKeeps: (attempt, isKeeping) => queueMicrotask(() => noteKeeping(space, attempt, isKeeping)),
      isTrusted: (peer) => !member.running.isSuspected(peer),
      isConnected: (peer) => member.running.isConnected(peer),
    },
  };
  let runtime: MemberRuntime | undefined = parts.preloaded?.(setting);
  const member: MemberSpaces<ApiSpace> = new MemberSpaces({
    node,
    storage,
    logger: config.logger,
    limits,
    rights: parts.rights,
    async *backup(source, signal) {
      const facts = { unheard: node.freshness()?.unheard };
      yield* (await import('../../../runtime/backup/cluster-backup.ts')).clusterBackupOf(source, signal, facts);
    },
    runtime,
    importRuntime: async () => (runtime = (await importRuntime())(setting)),
    enabled: () => {
      node.addGuard(() => guard(host));
      // This may run while `member` is being constructed.
      queueMicrotask(() => member.rights.start());
    },
  });
  // Only the runtime opens tunnels. A member that listens replaces this handler (serving.ts).
  member.onTunnel('http', (channel) => runtime?.answer(channel));
  const filesIn = parts.files.inSpaces(member);
  const leaves = new SpaceLeafServer(node, member, config);
  const lost = lostSpacesServer(node, member, config);
  const doubts = doubtServer(node, member.rights, config);
  const changes = changesServer(node, member, config);
  const forChannels = new Map<string | undefined, typeof lost>([
    [`?${LOST_QUERY}`, lost],
    [`?${DOUBT_QUERY}`, doubts],
    [`?${CHANGES_QUERY}`, changes],
  ]);
  const observe = (): ObservedSpaces | undefined => {
    if (member.copies === null || node.state !== 'open') return undefined;
    const placement = member.placement();
    return { ...summarize(placement), counts: placement.local.counts };
  };
  const stock = (): MemberStockStatus | undefined => {
    const own = space.replica.stocks.status;
    if (member.copies === null || node.state !== 'open') return own;
    tally.prune((name) => member.has(name));
    return tally.sum(own);
  };
  return {
    open: async (name, options) => (await member.open(name, options)).store as unknown as Space,
    operator: member,
    device: LEAF_SPACES.device,
    leaves,
    observe,
    stock,
    // A member must know whether spaces are enabled.
    isReady: () => member.running.isInformed,
    status: () => {
      const all = stock();
      return { ...leaves.status(), ...(all && { stock: all }) };
    },
    flush: () => member.flush(),
    pathsChanged: (paths) => member.rights.pathsChanged(paths),
    membersChanged: () => leaves.membersChanged(),
    serverFor: (url) => (asksForSpace(url) ? leaves : forChannels.get(url)),
    checkLeave: () => member.running.driver?.machine.checkDrain(),
    leave: (options, next) => {
      const leave = (wait: typeof options): Promise<void> => member.leave(wait, next) ?? next(wait);
      if (options.timeoutMs !== undefined) return leave(options);
      const look = () =>
        node.state === 'open' ? { node: node.id, links: node.status().links, spaces: observe() } : undefined;
      return leaveWhileMoving({ signal: options.signal, look }, leave);
    },
    returnShares: () => {
      const copies = Array.from(member.running.loaded) as SpaceCopy[];
      const returns = copies.flatMap((copy) => handOverShares(copy.space) ?? []);
      return returns.length > 0 ? Promise.all(returns) : undefined;
    },
    close: () => {
      leaves.close();
      member.rights.close();
      lost.close();
      doubts.close();
      changes.close();
      return member.running.stop();
    },
  };
}
