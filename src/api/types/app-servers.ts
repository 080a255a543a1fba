/**
 * What each member that serves a web app tells the others about it. `doctor` compares these reports.
 *
 * A report is stored as JSON in a replicated record, and is part of `GET /v1/status`. So its field names must not
 * change. src/api/store/app-reports.ts reads it, and drops the fields that it does not know. A new field must be
 * added there and in src/api/http/routes/app-servers.ts, and the reports of earlier releases will lack it.
 *
 * src/api/store/app-server.ts writes the report. The *shared name* is the multicast DNS name (`--mdns-name`) under
 * which several members serve the app. src/api/http/static/app-files.ts computes the digests, and `library` is null if
 * it cannot list the files of the browser build.
 */
import type { LanAddress } from '../../platform/discovery/contract.ts';

export interface AppReport {
  /** Where pages load the app: under the shared name, or else at the member's first address. Null if it has neither. */
  readonly url: string | null;
  /** The IPv4 addresses at which the member listens. */
  readonly addresses: readonly LanAddress[];
  /** A digest of the app's files. Null if there are too many, or if they cannot be read. */
  readonly files: string | null;
  /** A digest of the files under `/hearsay/`. */
  readonly library: string | null;
  /** Whether a page or script of the app mentions a service worker. */
  readonly hasWorker: boolean;
  /** Null without a shared multicast DNS name. */
  readonly mdns: {
    readonly name: string;
    readonly isAnswering: boolean;
    /** Addresses of other devices that answer for the name. */
    readonly conflicts: readonly string[];
    /** Why some interface cannot use multicast DNS. */
    readonly failure: string | null;
  } | null;
  /** Null if the member itself does not use TLS. */
  readonly certificate: {
    readonly issuer: string;
    readonly expiresMs: number;
    /** Whether it is valid for the host of `url`. */
    readonly coversUrl: boolean;
    /** Whether it is valid for any address that the member advertises. */
    readonly coversAddress: boolean;
  } | null;
}

export interface AppServer extends AppReport {
  /** The member's id. */
  readonly node: string;
}
