/** `hearsay health`: a probe for supervisors. It ignores warnings, because a restart repairs none of them. */
import { askWithEitherScheme } from '../access/either-scheme.ts';
import { EXIT, Failure, failureOf } from '../output/failure.ts';
import { print, printJson } from '../output/output.ts';
import type { NodeOptions } from '../access/source.ts';

export interface HealthOptions extends NodeOptions {
  readonly ready?: boolean;
}

export async function health({ json, ready, ...address }: HealthOptions): Promise<void> {
  const path = ready === true ? '/readyz' : '/healthz';
  const answer = await askWithEitherScheme(address, (client) => client.request<{ status: string }>('GET', path)).catch(
    (cause: unknown) => {
      // Docker defines only the exit codes 0 and 1.
      const { code, message } = failureOf(cause);
      throw new Failure(EXIT.failed, code, message, { cause });
    },
  );
  await (json ? printJson(answer.json) : print(answer.json.status));
}
