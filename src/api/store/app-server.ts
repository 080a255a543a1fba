/**
 * A member's part in serving one web app from several machines. It keeps the member's *report* up to date, which is
 * replicated as JSON (src/api/types/app-servers.ts). It also tells the *responder* which members are alive. The
 * responder answers multicast DNS queries for the *shared name*, the host name of the app on all members
 * (src/platform/discovery/shared-name.ts).
 *
 * Interfaces, files and certificates change without notification, so it polls. It writes only when the report has
 * changed, so an idle cluster has no traffic from it.
 */
import { X509Certificate } from 'node:crypto';
import { isIP } from 'node:net';
import { appReportOf, setAppReport } from '../../core/cluster/web-app.ts';
import { lanAddressesOf, links6Of, listInterfaces } from '../../platform/discovery/addresses.ts';
import type { LanAddress } from '../../platform/discovery/contract.ts';
import type { NameMembers, SharedName } from '../../platform/discovery/shared-name.ts';
import { idleTimers } from '../../platform/system/timers.ts';
import type { Node } from '../../runtime/node/node.ts';
import type { Config, ListenConfig } from '../../runtime/options/options.ts';
import type { Certificate } from '../http/server/certificate.ts';
import type { AppSummary } from '../http/static/app-files.ts';
import type { AppReport } from '../types/app-servers.ts';
import { appServersOf } from './app-reports.ts';

/** A longer interval keeps a dead member's address in the answers for longer. */
const POLL_MS = 1_000;

/** How often the app's directory is examined. That costs two system calls per file. */
const SCAN_MS = 10_000;

export interface AppServerParts {
  readonly node: Node;
  readonly config: Config;
  readonly where: ListenConfig;
  /** The app's URL under the shared name, or null without one. */
  readonly sharedUrl: string | null;
  readonly summarise: () => Promise<AppSummary>;
  readonly certificate: () => Certificate | undefined;
}

/** Resolves to a function that withdraws the name and stops. */
export async function startAppServer(parts: AppServerParts): Promise<() => Promise<void>> {
  const { node, config, where } = parts;
  const { logger } = config;
  const name = where.mdnsName;
  const responder: SharedName | undefined =
    name === null
      ? undefined
      : new (await import('../../platform/discovery/shared-name.ts')).SharedName({
          name,
          port: config.discovery?.port,
        });
  const parse = lastResultOf((pem: string) => new X509Certificate(pem));
  const warnOfConflict = lastResultOf((addresses: string) => {
    if (addresses !== '') logger.warn({ name, addresses }, 'another device answers for the name of the app');
  });
  const warnOfFailure = lastResultOf((reason: string) => {
    if (reason !== '') logger.warn({ name, reason }, 'cannot answer for the name of the app');
  });
  let summary: AppSummary | undefined;
  let timer: unknown;
  let scanTimer: unknown;
  let isStopped = false;

  const refresh = (): void => {
    const current = listInterfaces() ?? {};
    const addresses = lanAddressesOf(where.host, current);
    responder?.update({ ...nameMembersOf(node, name, addresses), links6: links6Of(current) });
    const mdns = responder && name !== null ? { name, ...responder.status } : null;
    warnOfConflict(mdns?.conflicts.join(', ') ?? '');
    warnOfFailure(mdns?.failure ?? '');
    if (summary === undefined || node.state !== 'open' || node.isRemoved || node.isLeaving) return;
    const { engine, identity } = node.subject();
    const advertised = identity.self.addresses.filter((address) => URL.canParse(address));
    const url = parts.sharedUrl ?? (advertised[0] === undefined ? null : pageUrlOf(advertised[0]));
    const pem = parts.certificate()?.cert;
    const certificate = pem === undefined ? null : certificateOf(parse(pem), url, advertised);
    const json = JSON.stringify({ url, addresses, ...summary, mdns, certificate } satisfies AppReport);
    if (json === appReportOf(engine, identity, node.id)) return;
    node.write([setAppReport(node.id, json)]).then(undefined, failed);
  };
  const failed = (cause: unknown): void => logger.debug({ cause }, 'cannot update the report about the app');
  const poll = (): void => {
    idleTimers.clearTimeout(timer);
    timer = idleTimers.setTimeout(poll, POLL_MS);
    try {
      refresh();
    } catch (error) {
      failed(error);
    }
  };
  const scan = async (): Promise<void> => {
    summary = await parts.summarise();
    if (isStopped) return;
    scanTimer = idleTimers.setTimeout(() => void scan(), SCAN_MS);
    poll();
  };
  void scan();

  return async () => {
    isStopped = true;
    idleTimers.clearTimeout(timer);
    idleTimers.clearTimeout(scanTimer);
    await responder?.stop();
  };
}

function nameMembersOf(node: Node, name: string | null, own: readonly LanAddress[]): NameMembers {
  if (node.state !== 'open') return { isServing: false, own, alive: [], known: new Set() };
  const { identity, advertised } = node.subject();
  const servers = appServersOf(node);
  const alive = servers.filter((server) => {
    if (server.node === node.id || server.mdns?.name !== name || !server.mdns.isAnswering) return false;
    const peer = advertised?.reportOf(server.node);
    return peer?.state === 'alive' && peer.link !== null;
  });
  const addressesOf = (all: readonly { readonly addresses: readonly LanAddress[] }[]): string[] =>
    all.flatMap(({ addresses }) => addresses.map(({ address }) => address));
  // A member's entry can arrive before its report. A former member's address may still be in an answer.
  const listed = node.members().flatMap(({ addresses }) => addresses.filter((each) => URL.canParse(each)).map(hostOf));
  return {
    // A member that is joining may have no data yet. One that is returning, as after a restore, sends none until it has
    // caught up.
    isServing: identity.self.status === 'up' && !identity.isRemoved && !identity.isReturning,
    own,
    alive: addressesOf(alive),
    known: new Set([...addressesOf([{ addresses: own }, ...servers]), ...listed]),
  };
}

function certificateOf(
  certificate: X509Certificate,
  url: string | null,
  advertised: readonly string[],
): AppReport['certificate'] {
  // Browsers ignore the subject's common name.
  const covers = (address: string): boolean => {
    const host = hostOf(address);
    return (isIP(host) ? certificate.checkIP(host) : certificate.checkHost(host, { subject: 'never' })) !== undefined;
  };
  return {
    issuer: (certificate.issuer ?? '').replaceAll('\n', ', ').slice(0, 256),
    expiresMs: Date.parse(certificate.validTo),
    coversUrl: url !== null && covers(url),
    coversAddress: advertised.some(covers),
  };
}

const hostOf = (url: string): string => new URL(url).hostname.replace(/^\[|\]$/g, '');

function pageUrlOf(address: string): string {
  const { origin, pathname } = new URL(address.replace(/^ws/i, 'http'));
  return `${origin}${pathname.replace(/(\/v1\/sync|\/)$/, '')}/`;
}

/** Returns a function that calls `compute` only when its argument has changed. */
function lastResultOf<Result>(compute: (text: string) => Result): (text: string) => Result {
  let last: { readonly text: string; readonly result: Result } | undefined;
  return (text) => (last = last?.text === text ? last : { text, result: compute(text) }).result;
}
