/**
 * The browser build's replacement for src/platform/telemetry/meter.ts (see bundling/browser.ts). A page is never scraped, so it
 * counts only what its status needs and loads no histograms.
 */
import type { Meter as NodeMeter } from '../../platform/telemetry/meter.ts';

const uncounted = { add(): void {}, observe(): void {} };

export class Meter implements Omit<NodeMeter, 'refusedWrites' | 'commits' | 'durable' | 'waits' | 'levels'> {
  pointReads = 0;
  rangeReads = 0;
  writes = 0;
  bytesSent = 0;
  bytesReceived = 0;
  connections = 0;
  failedDials = 0;
  readonly refusedWrites: Pick<NodeMeter['refusedWrites'], 'add'> = uncounted;
  readonly commits: Pick<NodeMeter['commits'], 'observe'> = uncounted;
  readonly durable: Pick<NodeMeter['durable'], 'observe'> = uncounted;

  waited(): void {}
}
