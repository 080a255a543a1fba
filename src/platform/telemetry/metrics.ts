/**
 * Lists every metric of a node. The files in metrics/ define them. This list is the source for the scrape
 * output, the tables in docs/reference/METRICS.md, and the names that the dashboard and alert rules in ops/ may use.
 *
 * Names follow Prometheus conventions: `hearsay_`, the quantity, the base unit (seconds, bytes), and `_total` for
 * counters. Each metric is a function of one snapshot (`Observed`) taken at scrape time, so nothing runs between
 * scrapes. A snapshot costs as much as `status()` and does not depend on the amount of data.
 *
 * ⚑ bounded: label values come from fixed lists, API routes, and up to `PEERS_MAX` members (the rest are counted in
 * `hearsay_peers_unlisted`). Nothing that a client or a peer chooses becomes a label, except for the names of members
 * and feeds, and close codes, whose number samples.ts limits.
 *
 * The names of metrics, their labels and the label values are public, and must not change.
 */
import { AGREEMENT } from './metrics/agreement.ts';
import { BACKUPS } from './metrics/backups.ts';
import { FEEDS } from './metrics/feeds.ts';
import type { Metric } from './metrics/metric.ts';
import { API, NETWORK } from './metrics/network.ts';
import { PEERS } from './metrics/peers.ts';
import { SYNC } from './metrics/replication.ts';
import { SPACES } from './metrics/spaces.ts';
import { STOCK } from './metrics/stock.ts';
import { IDENTITY, STORAGE, WRITES } from './metrics/store.ts';
import { WARNINGS } from './metrics/warnings.ts';

/** The sections of docs/reference/METRICS.md, in order. */
export const METRICS_BY_PART: ReadonlyMap<string, readonly Metric[]> = new Map([
  ['Node', IDENTITY],
  ['Warnings', WARNINGS],
  ['Writes and reads', WRITES],
  ['Members and links', PEERS],
  ['Replication and integrity', SYNC],
  ['Discovery and connections', NETWORK],
  ['HTTP API', API],
  ['Storage', STORAGE],
  ['Backups (only if the member takes them by itself)', BACKUPS],
  ['Stocks', STOCK],
  ['Agreement (only while it is on)', AGREEMENT],
  ['Spaces (only once they are enabled)', SPACES],
  ['Change feeds (only if there are any)', FEEDS],
]);

export const METRICS: readonly Metric[] = [...METRICS_BY_PART.values()].flat();
