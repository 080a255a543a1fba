/**
 * Loads a renewed TLS certificate while the node runs. Open connections are not affected.
 *
 * The files are polled and compared by content. A watch would miss most renewals: certbot replaces symbolic links,
 * Kubernetes swaps a link to their directory, and a network file system reports nothing.
 *
 * The certificate in use stays until both files are a valid pair. A renewal never changes the two files at the same
 * instant, so one check may find a mismatch. A problem is therefore logged only when two checks in a row find it, and
 * is not logged again while it lasts.
 */
import { resolve } from 'node:path';
import { idleTimers, type Timers } from '../../../platform/system/timers.ts';
import type { Logger } from '../../../runtime/node/logger.ts';
import { type Certificate, rereadCertificate } from './certificate.ts';

/** A check reads two small files. A longer pause delays the replacement of a certificate that has already expired. */
const CHECK_MS = 1_000;

export interface RenewalOptions {
  readonly files: { readonly cert: string; readonly key: string };
  /** What the files had when the server started. */
  readonly certificate: Certificate;
  /** Makes the servers use another certificate. */
  readonly use: (certificate: Certificate) => void;
  /** Called with the reason when a problem lasts, and with null while the files are usable. */
  readonly report?: (failure: string | null) => void;
  readonly logger: Logger;
  readonly timers?: Timers;
}

/** Returns a function that stops the checks. */
export function followRenewals({
  files,
  certificate,
  use,
  report,
  logger,
  timers = idleTimers,
}: RenewalOptions): () => void {
  // The process may change its working directory.
  const [certFile, keyFile] = [resolve(files.cert), resolve(files.key)];
  let current = certificate;
  let problem: { readonly reason: string; count: number } | undefined;
  let isStopped = false;

  const check = async (): Promise<void> => {
    try {
      const renewed = await rereadCertificate(certFile, keyFile, current);
      if (isStopped) return;
      if (renewed !== current) {
        use(renewed);
        current = renewed;
        logger.info({ file: certFile, expiresMs: current.expiresMs }, 'loaded a new TLS certificate');
      }
      problem = undefined;
      report?.(null);
    } catch (error) {
      if (isStopped) return;
      const reason = (error as Error).message;
      if (problem?.reason !== reason) problem = { reason, count: 0 };
      if (++problem.count === 2) {
        report?.(reason);
        logger.warn({ reason, expiresMs: current.expiresMs }, 'cannot reload the TLS certificate; keeping the old one');
      }
    }
    timer = schedule();
  };
  const schedule = (): unknown => timers.setTimeout(() => void check(), CHECK_MS);
  let timer = schedule();

  return () => {
    isStopped = true;
    timers.clearTimeout(timer);
  };
}
