/** Sets up `store.space` and `store.spaces` for a store on Node. src/runtime/spaces/ and space-copy.ts have the parts. */
import { HearsayError } from '../../../../crdts/error.ts';
import { clusterBackupOf } from '../../../runtime/backup/cluster-backup.ts';
import { isRevoked } from '../../../core/cluster/revocations.ts';
import type { SpacesOperator, SpacesWait } from '../../../runtime/spaces/operator.ts';
import { check, checkNames, isCount } from '../../../platform/system/checks.ts';
import type { Node } from '../../../runtime/node/node.ts';
import type { Config, OpenOptions } from '../../../runtime/options/options.ts';
import { SpaceLeafServer } from '../../../runtime/spaces/leaves/server.ts';
import { leavingError, MemberSpaces } from '../../../runtime/spaces/member-spaces.ts';
import type { SpacesLimits } from '../../../core/spaces/contract.ts';
import { hasSpaces } from '../../../core/spaces/keys.ts';
import type { Storage } from '../../../platform/storage/contract.ts';
import { summarize } from '../../../core/spaces/summary.ts';
import type { ObservedSpaces } from '../../../platform/telemetry/metrics/observed.ts';
import type { ApiSpace } from '../../types/api-spaces.ts';
import { LEAF_OPERATOR, rejectOnLeaf } from './leaf-spaces.ts';
import { isComposing } from '../space/drafting.ts';
import type { Platform } from '../platform.ts';
import type { CopySetting, runtimeOf, SpaceCopy } from './space-copy.ts';
import { Readiness } from '../space/readiness.ts';
import type { Store } from '../store.ts';
import type { StoreHost } from '../space/store-host.ts';

export interface StoreSpaces {
  readonly member: MemberSpaces<ApiSpace>;
  readonly leaves: SpaceLeafServer;
  readonly readiness: Readiness;
  /** Returns what the metrics read. Undefined until spaces are enabled, and once the node has failed. */
  observe(): ObservedSpaces | undefined;
}

export interface SpacesParts extends Pick<Platform, 'config' | 'storage' | 'makeRole' | 'spans'> {
  readonly limits: Partial<SpacesLimits>;
  readonly peers: CopySetting['peers'];
  /** The result of `preloadSpaces`. */
  readonly preloaded: typeof runtimeOf | undefined;
}

/** For tests: under this key, the option `spaces` takes all of `SpacesLimits`. */
export const LIMITS = Symbol.for('hearsay.spaces.limits');

/** Returns the limits of the option `spaces`, and the other options. Throws `InvalidOption`. */
export function splitSpaces(options: OpenOptions): [limits: Partial<SpacesLimits>, others: OpenOptions] {
  if (typeof options !== 'object' || options === null || !('spaces' in options)) return [{}, options];
  const { spaces, ...others } = options;
  if (spaces === undefined) return [{}, others];
  check('spaces', spaces, typeof spaces === 'object' && spaces !== null, 'an object such as { loadedMax: 2000 }');
  check('spaces', spaces, options.role !== 'leaf', 'omitted for a leaf, which has one space');
  checkNames(spaces, ['loadedMax']);
  const { loadedMax, [LIMITS]: limits = {} } = spaces as typeof spaces & { [LIMITS]?: Partial<SpacesLimits> };
  if (loadedMax === undefined) return [limits, others];
  check('spaces.loadedMax', loadedMax, isCount(loadedMax, 1, 1_000_000), 'an integer from 1 to 1,000,000');
  return [{ ...limits, loadedMax }, others];
}

const importRuntime = async (): Promise<typeof runtimeOf> => (await import('./space-copy.ts')).runtimeOf;

/** Imports the code of spaces if the store has any, because they must start together with it. */
export function preloadSpaces(storage: Storage): Promise<typeof runtimeOf> | undefined {
  return hasSpaces(storage) ? importRuntime() : undefined;
}

/** Defines `store.space` and `store.spaces`. Returns null on a leaf. */
export function startSpaces(host: StoreHost, node: Node, parts: SpacesParts): StoreSpaces | null {
  const { config, storage, limits } = parts;
  const define = (space: unknown, spaces: SpacesOperator): unknown =>
    Object.defineProperties(host.slot.store as Store, { space: { value: space }, spaces: { value: spaces } });
  if (config.role === 'leaf') {
    define(rejectOnLeaf, LEAF_OPERATOR);
    return null;
  }
  const guard = (writer: StoreHost): void => {
    if (member.isLeaving) throw leavingError();
    if (!isComposing) return;
    const hosts = [host, ...Array.from(member.running.loaded, (copy) => (copy as SpaceCopy).host)];
    if (hosts.some((other) => other !== writer && other.isBatching))
      throw new HearsayError(
        'CrossSpaceBatch',
        'A batch can write to only one space. Write to the other one after it.',
      );
  };
  const { engine, identity } = node.subject();
  const setting: CopySetting = {
    ...parts,
    guard,
    isConnected: (peer) => member.running.isConnected(peer),
    host: {
      node: () => node.id,
      cluster: () => node.cluster,
      memberOf: (id) => (id === node.id ? identity.self : identity.nodes().get(id)?.entry),
      isRevoked: (grant) => isRevoked(engine, grant),
      isTrusted: (peer) => !member.running.isSuspected(peer),
    },
  };
  const member: MemberSpaces<ApiSpace> = new MemberSpaces({
    node,
    storage,
    logger: config.logger,
    limits,
    backup: clusterBackupOf,
    runtime: parts.preloaded?.(setting),
    importRuntime: async () => (await importRuntime())(setting),
    enabled: () => (node.guard = () => guard(host)),
  });
  define(async (name: string, options?: SpacesWait) => (await member.open(name, options)).store, member);
  const observe = (): ObservedSpaces | undefined => {
    if (member.copies === null || node.state !== 'open') return undefined;
    const placement = member.placement();
    return { ...summarize(placement), counts: placement.local.counts };
  };
  return {
    member,
    leaves: new SpaceLeafServer(node, member, config),
    readiness: new MemberReadiness(config, node, member),
    observe,
  };
}

/** A member is ready only once it also knows whether spaces are enabled. */
class MemberReadiness extends Readiness {
  readonly #spaces: MemberSpaces;
  #isReady = false;

  constructor(config: Config, node: Node, spaces: MemberSpaces) {
    super(config, node);
    this.#spaces = spaces;
  }

  override get isReady(): boolean {
    return (this.#isReady ||= this.isAlone || (super.isReady && this.#spaces.running.isInformed));
  }
}
