/** Gathers the facts for a running node's warnings (diagnosis/warnings.ts), for its status, its log and its metrics. */
import { statfsSync, statSync } from 'node:fs';
import { join } from 'node:path';
import type { ListedToken } from '../../core/cluster/tokens.ts';
import { type Duplicate, REPORTS_READ_MAX, reportsIn } from '../../core/replica/retries/reports.ts';
import { WORD_BYTES } from '../../platform/storage/integrity/lmdb-file.ts';
import { diskSpaceIn } from '../../platform/storage/disk-space.ts';
import { MAPPED_BYTES_MAX } from '../../platform/storage/storage-errors.ts';
import type { Observed } from '../../platform/telemetry/metrics/observed.ts';
import { findWarnings, WARNING_CHECKS, type WarningFacts } from '../diagnosis/warnings.ts';
import type { AppServer } from '../types/app-servers.ts';
import type { Status } from '../types/responses.ts';
import type { PortFacts, Warning } from '../types/warnings.ts';
import { appServersOf } from './app-reports.ts';
import type { LocalSpace } from './space/local-space.ts';
import { logWarnings } from './warning-log.ts';

export interface WarningSources {
  readonly space: LocalSpace;
  /** The data directory. Null for a store in memory. */
  readonly home: string | null;
  /** What the store's features add to its status. */
  readonly status: () => Pick<Status, 'agreement' | 'backups' | 'oidc' | 'oidcProviders'>;
  /** Undefined while the store does not listen. */
  readonly port: () => PortFacts | undefined;
  readonly purgesWaitingSinceMs: () => readonly number[];
}

/** Listing reads every token's records. A short list is therefore always fresh, and 10,000 tokens are read once a minute. */
const CACHE_MS_PER_TOKEN = 6;

export class NodeWarnings {
  readonly #sources: WarningSources;
  #appServers: readonly AppServer[] = [];
  #duplicates: readonly Duplicate[] = [];
  #tokens: readonly ListedToken[] = [];
  #tokensStaleAtMs = 0;

  constructor(sources: WarningSources) {
    this.#sources = sources;
  }

  list(): Warning[] {
    this.#readRecords();
    return this.#find();
  }

  /** A scrape reads no stored data. It uses the records of the latest `list`, which the log calls every minute. */
  observe(): Pick<Observed, 'warnings' | 'certificateExpiresMs'> {
    const all = this.#find();
    const tls = this.#sources.port()?.tls;
    const warnings = Object.keys(WARNING_CHECKS).map((kind) => ({
      kind,
      count: all.filter((each) => each.kind === kind).length,
    }));
    return { warnings, certificateExpiresMs: tls && Math.min(tls.expiresMs, tls.issuersExpireMs) };
  }

  /** Logs until the store closes. */
  startLogging(): void {
    const { config, emitter } = this.#sources.space;
    const stop = logWarnings(() => this.list(), config.logger);
    emitter.on('closing', stop);
  }

  #find(): Warning[] {
    const { space, home, status, port, purgesWaitingSinceMs } = this.#sources;
    return findWarnings({
      nowMs: Date.now(),
      status: { ...space.status(), ...status(), appServers: this.#appServers },
      ...storageFactsOf(home),
      port: port(),
      tokenExpiresMs: space.config.token?.claims.expiresMs ?? undefined,
      tokens: this.#tokens,
      duplicates: this.#duplicates,
      purgesWaitingSinceMs: purgesWaitingSinceMs(),
      mayLackDuplicates: this.#duplicates.length === REPORTS_READ_MAX,
    });
  }

  #readRecords(): void {
    const { node, config } = this.#sources.space;
    if (node.state !== 'open' || config.role !== 'member') return;
    this.#appServers = appServersOf(node);
    this.#duplicates = reportsIn(node.subject().engine, Date.now());
    if (performance.now() < this.#tokensStaleAtMs) return;
    try {
      const all = node.tokens(config.keyring?.ids);
      this.#tokens = all.filter(({ isRevoked, isEnded }) => !isRevoked && isEnded !== true);
      this.#tokensStaleAtMs = performance.now() + CACHE_MS_PER_TOKEN * all.length;
    } catch (cause) {
      // The status must work until the scrub has repaired a corrupt record.
      config.logger.debug({ cause }, 'cannot list the tokens; using the previous list');
    }
  }
}

/** The directory is on a local disk, so these two calls do not block for long. */
function storageFactsOf(home: string | null): Pick<WarningFacts, 'disk' | 'size'> {
  if (home === null) return { disk: null };
  try {
    const bytesMax = WORD_BYTES === 4 ? MAPPED_BYTES_MAX : Number.POSITIVE_INFINITY;
    return {
      disk: diskSpaceIn(statfsSync(home)),
      size: { bytes: statSync(join(home, 'data.mdb')).size, bytesMax },
    };
  } catch {
    // The store itself reports a directory that is gone.
    return { disk: null };
  }
}
