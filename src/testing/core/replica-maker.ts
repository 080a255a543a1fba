/** The only place where the simulator constructs the real replica. */
import { Replica } from '../../core/replica/replica.ts';
import type { ReplicaMaker } from './processes.ts';

export const createReplica: ReplicaMaker = (options) => new Replica(options);
