/** How imports and exports reach the records of a space. Handles do not expose them, so this uses their host. */
import { Place } from '../../../../crdts/handles/handles.ts';
import type { Host } from '../../../../crdts/handles/host.ts';
import type { ApiStore, BatchingHost } from '../../types/api-store.ts';

export const readingHostOf = (store: ApiStore): Host<unknown> => Place.hostOf(store.key(''));

export const batchingHostOf = (store: ApiStore): BatchingHost => Place.hostOf(store.with({}).key('')) as BatchingHost;
