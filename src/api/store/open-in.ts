/** Builds a store on Node, with disk storage, networking, and the features of its role. */
import { randomBytes } from 'node:crypto';
import { resolve } from 'node:path';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { savedName } from '../../core/cluster/identity.ts';
import { isRevoked } from '../../core/cluster/revocations.ts';
import { Retention } from '../../core/feed/retention.ts';
import { roleInNodeWith } from '../../core/replica/roles.ts';
import type { KnownSchema } from '../../core/schema/known-schema.ts';
import { createToken } from '../../platform/auth/issuer.ts';
import { nodePrimitives } from '../../platform/auth/node-primitives.ts';
import type { Storage } from '../../platform/storage/contract.ts';
import { eraseLmdb, finishErasure } from '../../platform/storage/lmdb/erase.ts';
import { openLmdb } from '../../platform/storage/lmdb/lmdb.ts';
import { memoryStorage } from '../../platform/storage/memory.ts';
import { sha256 } from '../../platform/system/hash.ts';
import { openSpans } from '../../platform/telemetry/spans.ts';
import { dialOnDemand } from '../../platform/transport/dial-on-demand.ts';
import type { dialWebSocket } from '../../platform/transport/ws.ts';
import { findMissingFiles } from '../../runtime/files/missing.ts';
import { hasView } from '../../runtime/agreement/view-keys.ts';
import { loadVote } from '../../runtime/agreement/voting-file.ts';
import { backupOf } from '../../runtime/backup/backup.ts';
import { decodeSince } from '../../runtime/backup/format.ts';
import { asksForCarrier, CarrierServer } from '../../runtime/leaves/carrier-server.ts';
import { ChannelServer, type ServerFor } from '../../runtime/leaves/channel-server.ts';
import type { OidcExchange } from '../../runtime/leaves/oidc/exchange.ts';
import { SignIn } from '../../runtime/leaves/sign-in.ts';
import { UserTokens } from '../../runtime/leaves/user-tokens.ts';
import type { Lanes } from '../../runtime/mesh/lanes.ts';
import { Peers } from '../../runtime/mesh/peers.ts';
import { splitBackups } from '../../runtime/options/backups.ts';
import { checkOptions } from '../../runtime/options/config.ts';
import type { Config, OpenOptions } from '../../runtime/options/options.ts';
import { asksForSpace, CONNECTIONS_DEFAULT } from '../../runtime/spaces/leaves/server.ts';
import { setRunningNode } from '../types/running-node.ts';
import { destroyStore } from './destroying.ts';
import type { LeafSpaces, SpaceStorages } from './device/leaf-spaces.ts';
import { type MemberAgreement, memberAgreement } from './features/agreement.ts';
import { type ServerFunctions, splitFunctions } from '../../runtime/options/functions.ts';
import { splitAuthorize } from './features/authorize-options.ts';
import type { MemberBackups } from './features/backups.ts';
import { MemberRules } from './features/cluster-rules.ts';
import { diskSpaces } from './features/disk-spaces.ts';
import { type MemberFeeds, memberFeeds } from './features/feeds.ts';
import { memberFiles } from './features/files.ts';
import { handOverShares } from './features/hand-over.ts';
import { memberRecovery } from './features/recovery.ts';
import { lastHolderGuard } from './features/last-holder.ts';
import { lastWrites } from './features/last-writes.ts';
import { lastSync } from './features/last-sync.ts';
import { splitOidc, startExchange } from './features/oidc.ts';
import type { runAgreement } from './features/running-agreement.ts';
import { indexesOf, splitRules } from './features/rule-options.ts';
import { startSchema } from './features/schema.ts';
import {
  type MemberSpacesFeature,
  memberSpaces,
  preloadSpaces,
  type SpacesParts,
  splitSpaces,
} from './features/spaces.ts';
import { attachTrash, isHolderMissed, type TrashParts } from './features/trash.ts';
import type * as Leaf from './leaf-features.ts';
import { openLocalStore, type StoreParts } from './local-store.ts';
import type { NodeWarnings } from './node-warnings.ts';
import { observe } from './observation.ts';
import type { Issuer, Platform, Served, ServingParts } from './platform.ts';
import type { serve } from './serving.ts';
import { Inspector } from './space/inspector.ts';
import type { LocalSpace } from './space/local-space.ts';
import type { Store, StoreFeatures } from './store.ts';

const NO_COLLECTIONS: ReturnType<TrashParts['known']> = [];

/** What the option `dir` leads to. */
export interface Directories {
  open(dir: string, config: Config): Promise<Storage>;
  /** The storages of a leaf's named spaces. `space` is its default space. */
  spaces(dir: string, space: LocalSpace): SpaceStorages;
  /** Removes a closed store and its spaces. */
  erase(dir: string): Promise<void>;
}

/** The parts of a store that use sockets or files, or load code on demand. `testApp` replaces them. */
export interface Environment {
  readonly loadDial: () => Promise<typeof dialWebSocket>;
  readonly serve: typeof serve;
  readonly directories: Directories;
  readonly openSpans: () => Promise<Platform['spans']>;
  readonly preloadSpaces: typeof preloadSpaces;
  readonly loadAgreement: () => Promise<typeof runAgreement>;
  readonly loadLeaf: () => Promise<typeof Leaf>;
  readonly loadOldTrash: TrashParts['loadOldTrash'];
  readonly roleWith: typeof roleInNodeWith;
  /** Absent in a simulation, which has no real disk or port to warn of. */
  readonly loadWarnings?: () => Promise<typeof NodeWarnings>;
}

export const NODE: Environment = {
  loadDial: async () => (await import('../../platform/transport/ws.ts')).dialWebSocket,
  serve: async (...values) => (await import('./serving.ts')).serve(...values),
  directories: {
    open: async (dir, { durability, logger }) => {
      await finishErasure(dir);
      return openLmdb({ dir, durability, logger, waitsForRoom: true });
    },
    spaces: diskSpaces,
    erase: eraseLmdb,
  },
  openSpans,
  preloadSpaces,
  loadAgreement: async () => (await import('./features/running-agreement.ts')).runAgreement,
  loadLeaf: () => import('./leaf-features.ts'),
  loadOldTrash: async () => (await import('./features/old-trash.ts')).convertOldTrash,
  roleWith: roleInNodeWith,
  loadWarnings: async () => (await import('./node-warnings.ts')).NodeWarnings,
};

interface MemberFeatures extends StoreFeatures {
  readonly agreement: MemberAgreement;
  readonly spaces: MemberSpacesFeature;
  readonly feeds: MemberFeeds;
  readonly backups: MemberBackups | undefined;
}

/** Like `open`, in the given environment. */
export async function openIn(environment: Environment, options: OpenOptions): Promise<Store> {
  const [oidc, withFunctions] = splitOidc(options);
  const [functions, withRules] = splitFunctions(withFunctions);
  const [rules, withSpaces] = splitRules(withRules);
  const [limits, withAuthorize] = splitSpaces(withSpaces);
  const [rights, withBackups] = splitAuthorize(withAuthorize);
  const [backups, others] = splitBackups(withBackups);
  const checked = checkOptions(others);
  const { keyring, dir, role, logger } = checked;
  if (oidc !== undefined && [oidc].flat().some(({ identify }) => (identify ?? rights.authorize) === undefined))
    logger.warn({}, 'users who sign in get no rights; grant them with identify or authorize');
  // The working directory may change before `destroy`.
  const home = dir === null ? null : resolve(dir);
  const spans = await environment.openSpans();
  // A store that is opened without peers may get some later. Its first dial then loads what a connection needs.
  const isConnecting = checked.join.length > 0 || checked.listen !== null || checked.swarm !== null;
  const dial = isConnecting
    ? await environment.loadDial()
    : dialOnDemand(async () => {
        await member?.agreement.start();
        return environment.loadDial();
      });
  const leafCode = role === 'leaf' ? await environment.loadLeaf() : undefined;
  const backupsCode = backups && (await import('./features/backups.ts'));
  // Any other store has nobody to warn until its metrics are read.
  const isWatched = checked.listen !== null || (home !== null && options.logger !== undefined);
  const Warnings = isWatched ? await environment.loadWarnings?.() : undefined;
  const storage = await openStorage(environment, checked);
  const [config, preloaded] = await readSaved(environment, checked, storage);
  const vote = await loadVote(role === 'member' ? home : null);
  const needsAgreement = role === 'member' && (isConnecting || vote.found.type !== 'none' || hasView(storage));
  const agreementCode = needsAgreement
    ? await environment.loadAgreement().catch(async (error: unknown) => {
        await Promise.all([vote.disk.close(), storage.close()]);
        throw error;
      })
    : undefined;
  /** Undefined on a leaf. */
  let member: MemberFeatures | undefined;
  /** What closes the file with this node's vote, if opening fails. */
  let voting: { close(): Promise<void> } = vote.disk;
  let peers!: Peers;
  /** Undefined on a member, and with the option `space`. */
  let leaf: LeafSpaces | undefined;

  let defaultSpace!: LocalSpace;
  const retention = new Retention(() => defaultSpace.replica.engine);

  let served: Served | undefined;
  let exchange: OidcExchange | undefined;
  let warnings: NodeWarnings | undefined;
  const warningsWith = (Loaded: typeof NodeWarnings | undefined): NodeWarnings | undefined =>
    (warnings ??=
      Loaded &&
      new Loaded({
        space: defaultSpace,
        home,
        port: () => served?.facts?.(),
        purgesWaitingSinceMs: () =>
          isHolderMissed(defaultSpace)
            ? [...trash.spaces].flatMap(({ replica }) => replica.purger?.waitingSinceMs ?? [])
            : [],
        status: () => ({
          ...exchange?.status,
          ...(member && { agreement: member.agreement.operator.status() }),
          ...(member?.backups && { backups: member.backups.operator.status() }),
        }),
      }));

  const memberRules = new MemberRules(rules.length > 0 || (options.withoutRules === true ? false : undefined));
  const platform: Platform = {
    isUnread: role === 'member' ? retention.in(null, () => 0) : undefined,
    hash: sha256,
    randomBytes,
    makeRole: environment.roleWith(rules, memberRules),
    indexes: indexesOf(rules),
    spans,
    inspector: (host) =>
      new Inspector({
        ...host,
        findMissingFiles,
        repairSpaces: async (...values) => member?.spaces.operator.repair(...values) ?? null,
      }),
    backup: ({ since, signal }) => {
      const earlier = since === undefined ? null : decodeSince(since);
      const unheard = platform.unheard?.();
      return (snapshot) => backupOf(snapshot, earlier, signal, undefined, { keys: keyring?.ids ?? [], unheard });
    },
    unheard: () => defaultSpace?.unheard(),
    warn: ({ message, code }) => process.emitWarning(message, { type: 'HearsayWarning', code }),
  };

  let schema: KnownSchema | undefined;
  const trash: TrashParts = {
    loadOldTrash: environment.loadOldTrash,
    known: () => schema?.lastReadable() ?? NO_COLLECTIONS,
    spaces: new Set(),
  };

  const equip: StoreParts['equip'] = (space, signIn) => {
    defaultSpace = space;
    let features: StoreFeatures;
    if (leafCode === undefined) {
      space.attach({ returnShares: () => handOverShares(space) });
      space.attach(lastSync(space));
      space.attach(lastWrites(space));
      memberRules.attachTo(space);
      attachTrash(space, trash);
      const files = memberFiles(space);
      const agreement = (voting = memberAgreement(space, {
        vote,
        spaces: () => spaces.operator,
        load: environment.loadAgreement,
        preloaded: agreementCode,
      }));
      const { callsIn } = agreement;
      const parts = { platform, limits, rights, files, preloaded, retention, callsIn, peers: () => peers.status() };
      const spaces: MemberSpacesFeature = memberSpaces(space, { ...parts, trash });
      space.attach(lastHolderGuard(spaces));
      const recovery = memberRecovery(space, randomBytes);
      space.attach(recovery);
      features = member = {
        recovery,
        files,
        agreement,
        spaces,
        feeds: memberFeeds(space, spaces.operator, agreement, limits.feed),
        backups: backups && backupsCode?.memberBackups(space, backups),
      };
      if (member.backups) space.attach(member.backups);
    } else {
      const onDisk = home === null ? undefined : () => environment.directories.spaces(home, space);
      [features, leaf] = leafCode.equipLeaf(space, { platform, signIn, dial, peers: () => peers, onDisk });
    }
    const running = member?.spaces.operator.running;
    const lanes = (): Lanes[] => [member?.agreement.running?.lanes ?? [], running?.lanes ?? []].flat();
    const channelsMax = config.listen?.connectionsMax ?? CONNECTIONS_DEFAULT;
    const channels = member && new ChannelServer(channelsMax, (url) => serverFor(space, url));
    return {
      features,
      network: (parts) => (peers = new Peers(parts, dial, { lanes, channels, spaces: running })),
      serve: async (parts) => {
        if (member) schema = startSchema(parts.store, space, rules);
        exchange = oidc && startExchange(oidc, space, home);
        served = await listen(environment, parts, {
          space,
          member,
          peers,
          channels,
          functions,
          hasRules: rules.length > 0,
          oidc: exchange,
          warnings: warningsWith(Warnings),
        });
        return served;
      },
      issuer: issuerOf(space),
      exporter: (sample) => async () => {
        const { prometheusExporter } = await import('../../platform/telemetry/prometheus.ts');
        return prometheusExporter(async () => ({
          ...warningsWith(await environment.loadWarnings?.())?.observe(),
          ...(await observe(sample, dir)),
          agreement: member?.agreement.operator.status(),
          spaces: member?.spaces.observe(),
          stock: member?.spaces.stock(),
          feeds: member?.feeds.operator.list(),
          backups: member?.backups?.operator.status(),
        }))();
      },
      destroy: (parts, how) =>
        destroyStore(
          { ...parts, spaces: leaf?.device },
          how,
          home === null ? undefined : () => environment.directories.erase(home),
        ),
    };
  };

  try {
    const { store, space } = await openLocalStore({
      config,
      storage,
      platform,
      founding: keyring?.current.foundingId,
      ConnectedSpace: leafCode?.ConnectedSpace,
      primitives: nodePrimitives,
      SignIn: (options.token ?? options.user) === undefined ? undefined : SignIn,
      equip,
    });
    await leaf?.start().catch(async (error: unknown) => {
      await store.close();
      throw error;
    });
    if (member && served === undefined) schema = startSchema(store, space, rules);
    memberRules.start();
    if (member?.backups) await member.backups.start();
    warningsWith(Warnings)?.startLogging();
    space.context.opened();
    return store;
  } catch (error) {
    await voting.close();
    throw error;
  }
}

interface Listener {
  readonly space: LocalSpace;
  readonly member: MemberFeatures | undefined;
  readonly peers: Peers;
  readonly channels: ChannelServer | undefined;
  readonly hasRules: boolean;
  readonly oidc: OidcExchange | undefined;
  readonly functions: ServerFunctions | undefined;
  readonly warnings: NodeWarnings | undefined;
}

/** Serves the HTTP API, and gives each incoming connection to the feature that it asks for, or else to `peers`. */
function listen(
  environment: Environment,
  parts: ServingParts,
  { space, member, peers, channels, hasRules, oidc, functions, warnings }: Listener,
): Promise<Served> {
  const { config, node, replica } = space;
  if (config.listen === null) throw new Error('The store was opened without the option listen.');
  setRunningNode(parts.store, {
    gateway: member?.agreement.gateway,
    gatewayIn: member?.agreement.running?.gatewayIn,
    spaces: member?.spaces.operator,
    feeds: member?.feeds.gateway,
    backups: member?.backups?.operator,
    spaceLeaves: () => member?.spaces.leaves.links() ?? [],
    links: () => node.status().links,
    arrivalOf: (link) => peers.arrivals.of(link),
    isRevoked: (_, token) => config.keyring?.hasEnded(token) === true || isRevoked(replica.engine, token),
    keys: peers.keys,
    versionGate: peers.versionGate,
    warnings: warnings && (() => warnings.list()),
  });
  const carriers = channels && new CarrierServer(node, channels, config.keyring, config.logger);
  space.emitter.on('closing', () => carriers?.close());
  return environment.serve(parts, {
    where: config.listen,
    config,
    hasRules,
    oidc,
    functions,
    accept: (connection, url) => {
      const server = asksForCarrier(url) ? carriers : serverFor(space, url);
      const kind = server === undefined ? 'sync' : asksForSpace(url) ? 'space' : 'feature';
      if (peers.versionGate.arrived(connection, url, kind)) (server ?? peers).accept(connection);
    },
  });
}

const serverFor = ({ features }: LocalSpace, url: string | undefined): ReturnType<ServerFor> =>
  features.map((feature) => feature.serverFor?.(url)).find((each) => each !== undefined);

function issuerOf({ node, config: { keyring } }: LocalSpace): Issuer {
  return {
    createToken: (claims) => {
      if (keyring !== null) return createToken(keyring.current, claims);
      throw new HearsayError('KeyMissing', 'Cannot create a token without a cluster key. Set the option key.');
    },
    issueToken: (options) => new UserTokens(node, keyring).issue(options),
    revokeUser: (user) => new UserTokens(node, keyring).revoke(user),
  };
}

/**
 * Returns the config with the saved name, and the code for a member's spaces if it has any. Loads the saved keys. Closes the
 * storage if it cannot be read.
 */
async function readSaved(
  environment: Environment,
  config: Config,
  storage: Storage,
): Promise<[Config, SpacesParts['preloaded']]> {
  try {
    if (config.dir !== null) config.keyring?.load(resolve(config.dir));
    const name = (config.isNameGiven === true ? undefined : savedName(storage)) ?? config.name;
    return [{ ...config, name }, await environment.preloadSpaces(storage)];
  } catch (error) {
    await storage.close();
    throw error;
  }
}

async function openStorage({ directories }: Environment, config: Config): Promise<Storage> {
  const { dir, storage } = config;
  if (dir !== null) return directories.open(dir, config);
  return storage === 'memory' || storage === null ? memoryStorage() : storage;
}
