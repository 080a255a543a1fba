/**
 * Builds the node's status (`GET /v1/status`) and the report on agreement (`GET /v1/agreement`), without the parts that
 * the caller may not see. A part can be restricted in three ways:
 *
 * - The token of an app's user (`token.user`) does not get the parts that are about operating the node.
 * - Only a caller with the mode `admin` gets the parts that name the devices or keys of any user.
 * - The lists of leases, queues and feeds, and `stock.spaces`, are filtered by what the caller's token covers.
 *
 * `statusOf` passes every other field of `store.status()` on to each caller that may read, so a new field that is
 * sensitive must be removed there. The field names and the schema titles are part of the public HTTP API.
 */
import { phaseOf } from '../../../core/cluster/key-rotation.ts';
import { runningNodeOf } from '../../types/running-node.ts';
import type { Status } from '../../types/responses.ts';
import { spacesStatusOf } from '../routes/spaces.ts';
import type { AgreementReport } from '../../../runtime/coordination/operator.ts';
import { visibleFeeds } from '../feeds/access.ts';
import type { Call } from '../route.ts';
import { coversSpace } from '../server/callers.ts';
import { BOOLEAN, COUNT, ID, list, object, oneOf, orNull, table, TEXT } from '../schema.ts';
import { coversKey } from '../../../core/cluster/prefixes.ts';

const JOB_COUNTS = { delayed: COUNT, ready: COUNT, claimed: COUNT, dead: COUNT };

export const QUEUE_DEPTH = object({ name: TEXT, ...JOB_COUNTS }, { title: 'QueueDepth' });

/** The schema of `AgreementReport` for the OpenAPI document. Change it together with that type. */
export const REPORT = object(
  {
    state: oneOf('off', 'available', 'unavailable', 'conflict'),
    leader: orNull(ID),
    voters: list(object({ node: ID, state: oneOf('named', 'restarted', 'recovering', 'wiped', 'absent') })),
    isChangingVoters: BOOLEAN,
    trustDisks: BOOLEAN,
    epoch: COUNT,
    term: COUNT,
    revision: COUNT,
    bytes: COUNT,
    keyCount: COUNT,
    leaseCount: COUNT,
    jobCounts: object(JOB_COUNTS),
    counts: table(COUNT),
    leases: list(object({ name: TEXT, owner: TEXT, token: { type: 'integer' }, ttlMs: COUNT })),
    queues: list(QUEUE_DEPTH),
    queueCount: COUNT,
    failure: orNull(object({ code: TEXT, message: TEXT })),
  },
  { title: 'AgreementReport', description: '`AgreementReport` in the library.' },
);

/**
 * Returns the report on agreement, or undefined on a leaf. It lists only the leases and queues under the caller's
 * prefixes. Its counts are not filtered.
 */
export function reportOf(
  { store, caller: { prefixes } }: Call,
  { role } = store.status(),
): AgreementReport | undefined {
  const report = role === 'member' ? store.agreement?.status() : undefined;
  if (report === undefined || prefixes === null) return report;
  const isCovered = ({ name }: { name: string }): boolean => coversKey(prefixes, name);
  return { ...report, leases: report.leases.filter(isCovered), queues: report.queues.filter(isCovered) };
}

/** Returns the node's status. It has `agreement` only if that is on or has failed, and `spaces` once they are enabled. */
export function statusOf(call: Call): Status {
  const { recovery, turnedAway, suspended, ...own } = call.store.status();
  // The errors of the sign-in provider name internal addresses, which an app's users must not see.
  const oidc = call.caller.token?.user === undefined ? call.context.oidc?.status : undefined;
  const feeds = own.state === 'open' ? visibleFeeds(call) : [];
  const isOperator = own.state === 'open' && call.caller.token?.user === undefined;
  const appServers = (isOperator && call.context.appServers?.()) || [];
  const backups = call.caller.token?.user === undefined ? runningNodeOf(call.store)?.backups?.status() : undefined;
  const warnings = call.caller.token?.user === undefined ? runningNodeOf(call.store)?.warnings?.() : undefined;
  const ring = isOperator ? runningNodeOf(call.store)?.keys?.keyring.ring : undefined;
  const keyRotation = ring === undefined ? 'single' : phaseOf([ring]);
  const isCovered = (space: string): boolean => coversSpace(call.caller, space);
  const status = {
    ...own,
    ...spacesStatusOf(call, own.state),
    ...(own.stock?.spaces && { stock: { ...own.stock, spaces: own.stock.spaces.filter(isCovered) } }),
    ...oidc,
    ...(appServers.length > 0 && { appServers }),
    ...(keyRotation !== 'single' && { keyRotation }),
    ...(feeds.length > 0 && { feeds }),
    ...(backups && { backups }),
    // `recovery` names the devices of all users, and reveals when members accept data without the write rules.
    // These two name other users too.
    ...(recovery && call.caller.mode === 'admin' && { recovery }),
    ...(turnedAway && call.caller.mode === 'admin' && { turnedAway }),
    ...(suspended && call.caller.mode === 'admin' && { suspended }),
    // A warning of the kind `duplicate` is about a retried write that two members have applied. It names the key, which
    // may be in a space that the caller's token does not cover.
    ...(warnings && { warnings: warnings.filter(({ kind }) => kind !== 'duplicate' || call.caller.mode === 'admin') }),
  };
  const agreement = reportOf(call, status);
  const isSilent = agreement === undefined || (agreement.state === 'off' && agreement.failure === null);
  return isSilent ? status : { ...status, agreement };
}
