/**
 * In a page, what src/telemetry/meter.ts is in a node (rolldown.config.ts puts it there). Nobody scrapes a page: it counts what its own status needs,
 * and loads no histograms.
 */
import type { Meter as NodeMeter } from '../telemetry/meter.ts';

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
