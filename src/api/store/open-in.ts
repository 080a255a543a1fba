/** Builds a store on Node, with disk storage and networking. */
import { randomBytes } from 'node:crypto';
import { resolve } from 'node:path';
import { HearsayError } from '../../../crdts/error.ts';
import { LEAF_SPACE_KEY, savedName } from '../../core/cluster/identity.ts';
import { isRevoked } from '../../core/cluster/revocations.ts';
import { setRunningNode } from '../types/running-node.ts';
import { backupOf } from '../../runtime/backup/backup.ts';
import { decodeSince } from '../../runtime/backup/format.ts';
import { sha256 } from '../../platform/system/hash.ts';
import { prometheusExporter } from '../../platform/telemetry/prometheus.ts';
import { openSpans } from '../../platform/telemetry/spans.ts';
import type { Storage } from '../../platform/storage/contract.ts';
import { eraseLmdb } from '../../platform/storage/lmdb/erase.ts';
import { openLmdb } from '../../platform/storage/lmdb/lmdb.ts';
import { memoryStorage } from '../../platform/storage/memory.ts';
import { derive } from '../../platform/auth/key.ts';
import { UserTokens } from '../../runtime/leaves/user-tokens.ts';
import { createToken } from '../../platform/auth/issuer.ts';
import { loadVote } from '../../runtime/agreement/driver.ts';
import { asksForAgreement } from '../../runtime/agreement/server.ts';
import { checkOptions } from '../../runtime/options/config.ts';
import type { FileServer } from '../../runtime/files/server.ts';
import type { Config, OpenOptions } from '../../runtime/options/options.ts';
import { Peers } from '../../runtime/mesh/peers.ts';
import { SignIn } from '../../runtime/leaves/sign-in.ts';
import { asksForSpace } from '../../runtime/spaces/leaves/server.ts';
import { hex } from '../../core/protocol/terms.ts';
import { roleInNodeWith } from '../../core/replica/roles.ts';
import { dialWebSocket } from '../../platform/transport/ws.ts';
import { withCoordination } from './features/coordinating.ts';
import { destroyStore } from './destroying.ts';
import { Inspector } from './space/inspector.ts';
import { type MemberAgreement, startAgreement } from './features/node-agreement.ts';
import { asksForFiles, startFiles } from './features/node-files.ts';
import { preloadSpaces, type SpacesParts, splitSpaces, startSpaces, type StoreSpaces } from './features/node-spaces.ts';
import { observe } from './observation.ts';
import type { Platform } from './platform.ts';
import { splitRules } from './features/rule-options.ts';
import { answerForwarded, serve } from './serving.ts';
import { opened } from './space/context.ts';
import { Store } from './store.ts';

/** The parts of a store that use sockets or load code on demand. `testApp` replaces them. */
export interface Environment {
  readonly dial: typeof dialWebSocket;
  readonly serve: typeof serve;
  readonly openSpans: () => Promise<Platform['spans']>;
  readonly preloadSpaces: typeof preloadSpaces;
  readonly inSpace: (platform: Platform) => Promise<Platform>;
  readonly roleWith: typeof roleInNodeWith;
}

export const NODE: Environment = {
  dial: dialWebSocket,
  serve,
  openSpans,
  preloadSpaces,
  inSpace: async (platform) => (await import('./features/in-space.ts')).inSpace(platform),
  roleWith: roleInNodeWith,
};

/** Like `open`, in the given environment. */
export async function openIn(environment: Environment, options: OpenOptions): Promise<Store> {
  const [rules, withSpaces] = splitRules(options);
  const [limits, others] = splitSpaces(withSpaces);
  const config = checkOptions(others);
  const { key, listen, dir } = config;
  // The working directory may change before `destroy`.
  const home = dir === null ? null : resolve(dir);
  const spans = await environment.openSpans();
  const storage = await openStorage(config);
  let peers: Peers | undefined;
  let files: FileServer | null = null;
  let agreement: MemberAgreement | null = null;
  let spaces: StoreSpaces | null = null;
  const makeRole = environment.roleWith(rules);
  const [named, isBound, preloaded] = await readSaved(environment, config, storage);
  const vote = await loadVote(config.role === 'member' ? home : null);
  const platform: Platform = {
    config: named,
    storage,
    hash: sha256,
    randomBytes,
    makeRole,
    founding: key === null ? undefined : hex(derive(key.sealPsk, 'hearsay cluster 1', 16)),
    spans,
    signIn: (options.token ?? options.user) === undefined ? undefined : (...parts) => new SignIn(...parts),
    destroy: (parts, given) => destroyStore(parts, given, home === null ? undefined : () => eraseLmdb(home)),
    hosted: (host, node) => {
      const { slot } = host;
      files = startFiles(slot, node, config, environment.dial);
      agreement = startAgreement(slot, node, { config, storage, vote });
      spaces = startSpaces(host, node, {
        config: named,
        storage,
        makeRole,
        spans,
        limits,
        preloaded,
        peers: () => (peers as Peers).status(),
      });
      if (spaces !== null) answerForwarded(spaces.member, () => slot.store as Store, { logger: config.logger, spans });
    },
    readiness: () => spaces?.readiness,
    leaving: async (given, leave) => {
      // A member that cannot leave keeps its vote.
      spaces?.member.running.driver?.machine.checkDrain();
      const handing = agreement?.operator.handOver(given);
      const rest = handing ? await handing : given;
      await (spaces?.member.leave(rest, leave) ?? leave(rest));
    },
    removing: (node) => agreement?.operator.checkRemoval(node),
    closing: async () => {
      spaces?.leaves.close();
      await Promise.all([agreement?.close(), spaces?.member.running.stop()]);
    },
    network: (parts) => {
      const lanes = [agreement?.driver.lanes ?? [], spaces?.member.running.lanes ?? []].flat();
      return (peers = new Peers(parts, environment.dial, { lanes, spaces: spaces?.member.running }));
    },
    serve: (parts) => {
      if (listen === null) throw new Error('The store was opened without the option listen.');
      const { engine } = parts.node.subject();
      const gateway = agreement?.gateway;
      setRunningNode(parts.store, {
        gateway: gateway && (async () => gateway),
        spaces: spaces?.member,
        spaceLeaves: () => spaces?.leaves.attached() ?? [],
        links: () => parts.node.status().links,
        arrivalOf: (link) => peers?.arrivals.of(link),
        isRevoked: (_, token) => isRevoked(engine, token),
      });
      return environment.serve(parts, {
        where: listen,
        config,
        hasRules: rules.length > 0,
        accept: (connection, url) => {
          const server = asksForFiles(url) ? files : asksForAgreement(url) ? agreement?.server : null;
          (server ?? (asksForSpace(url) ? spaces?.leaves : null) ?? peers)?.accept(connection);
        },
      });
    },
    inspector: (host) =>
      new Inspector({ ...host, repairSpaces: async (...given) => spaces?.member.repair(...given) ?? null }),
    flushSpaces: () => spaces?.member.flush(),
    backup: ({ since, signal }) => {
      const earlier = since === undefined ? null : decodeSince(since);
      return (snapshot) => backupOf(snapshot, earlier, signal);
    },
    createToken: (claims) => {
      if (key === null) {
        throw new HearsayError('KeyMissing', 'Cannot create a token without a cluster key. Set the option key.');
      }
      return createToken(key, claims);
    },
    userTokens: (node) => new UserTokens(node, key),
    exporter: (look) =>
      prometheusExporter(async () => ({
        ...(await observe(look, dir)),
        agreement: agreement?.operator.status(),
        spaces: spaces?.observe(),
      })),
    warn: ({ message, code }) => process.emitWarning(message, { type: 'HearsayWarning', code }),
    status: () => spaces?.leaves.status() ?? {},
  };
  const isInSpace = config.space !== undefined || isBound;
  const begun = isInSpace ? environment.inSpace(platform).then((bound) => Store.begin(bound)) : Store.begin(platform);
  return begun.then(withCoordination).then(opened, async (error: unknown) => {
    await (agreement ?? vote.disk).close();
    throw error;
  });
}

/**
 * Returns the config with the saved name, whether the store is a leaf's copy of a named space, and the code for a member's
 * spaces if it has any. Closes the storage if it cannot be read.
 */
async function readSaved(
  environment: Environment,
  config: Config,
  storage: Storage,
): Promise<[Config, boolean, SpacesParts['preloaded']]> {
  try {
    const name = (config.isNameGiven === true ? undefined : savedName(storage)) ?? config.name;
    return [{ ...config, name }, storage.get(LEAF_SPACE_KEY) !== undefined, await environment.preloadSpaces(storage)];
  } catch (error) {
    await storage.close();
    throw error;
  }
}

async function openStorage({ dir, storage, durability }: Config): Promise<Storage> {
  if (dir !== null) return openLmdb({ dir, durability });
  return storage === 'memory' || storage === null ? memoryStorage() : storage;
}
