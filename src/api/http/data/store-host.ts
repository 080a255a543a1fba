/** How imports and exports reach the records of a space. Handles do not expose them, so this uses their host. */
import type { Host } from '../../../../crdts/handles/host.ts';
import type { ApiStore, BatchingHost } from '../../types/api-store.ts';

export const readingHostOf = (store: ApiStore): Host<unknown> => store.key('')['host'];

export const batchingHostOf = (store: ApiStore): BatchingHost => store.with({}).key('')['host'] as BatchingHost;
