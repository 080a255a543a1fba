/**
 * Reads what the members report about their web app (src/core/cluster/web-app.ts).
 *
 * A report is replicated as JSON, so the field names of `AppReport` must not change.
 */
import { isCurrent } from '../../core/cluster/membership.ts';
import { appReportOf } from '../../core/cluster/web-app.ts';
import type { Node } from '../../runtime/node/node.ts';
import type { AppReport, AppServer } from '../types/app-servers.ts';

/** Returns the current members that serve an app. A report that cannot be read is left out. */
export function appServersOf(node: Node): AppServer[] {
  const { engine, identity } = node.subject();
  return node.members().flatMap((member) => {
    try {
      const json = isCurrent(member) ? appReportOf(engine, identity, member.node) : undefined;
      return json === undefined ? [] : [{ node: member.node, ...reportOf(json) }];
    } catch {
      // The scrub repairs a corrupt record, and the member replaces a malformed one.
      return [];
    }
  });
}

/** Copies the known fields, because a later release may add others. Throws if one is malformed. */
function reportOf(json: string): AppReport {
  const { url, addresses, files, library, hasWorker, mdns, certificate } = JSON.parse(json) as AppReport;
  return {
    url: url === null ? null : new URL(url).href,
    addresses: addresses.map(({ address, subnet }) => ({ address: text(address), subnet: text(subnet) })),
    files: textOrNull(files),
    library: textOrNull(library),
    hasWorker: hasWorker === true,
    mdns:
      mdns === null
        ? null
        : {
            name: text(mdns.name),
            isAnswering: mdns.isAnswering === true,
            conflicts: mdns.conflicts.map(text),
            failure: textOrNull(mdns.failure),
          },
    certificate:
      certificate === null
        ? null
        : {
            issuer: text(certificate.issuer),
            expiresMs: Number(certificate.expiresMs) || 0,
            coversUrl: certificate.coversUrl === true,
            coversAddress: certificate.coversAddress === true,
          },
  };
}

function text(value: unknown): string {
  if (typeof value !== 'string') throw new TypeError('Expected a string.');
  return value;
}

const textOrNull = (value: unknown): string | null => (value === null ? null : text(value));
