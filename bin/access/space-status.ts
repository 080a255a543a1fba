/** The status that describes a command's data. A named space has a freshness of its own, at the holder that answers. */
import type { Status } from '../../src/api/client/index.ts';
import { failureOf } from '../output/failure.ts';
import type { Source, SourceOptions } from './source.ts';

/** With `--space` on a member, `name`, `freshness` and `progress` are those of the space. A holder of 0.6.0 tells no freshness. */
export async function statusFor(source: Source, { space }: SourceOptions): Promise<Status> {
  const status = await source.client.status();
  if (!space || status.role === 'leaf') return status;
  const { freshness: _, progress: __, ...others } = status;
  try {
    // Without members, `shownStatus` does not apply this node's contacts to the answer of another.
    return {
      ...others,
      members: [],
      ...(await source.ask<Pick<Status, 'name' | 'freshness' | 'progress'>>('GET', '/v1/freshness')),
    };
  } catch (error) {
    if (failureOf(error).code === 'RouteUnknown') return others;
    throw error;
  }
}
