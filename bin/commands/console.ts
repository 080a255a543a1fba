/** `hearsay console`: prints a link to the web console. Its token is in the fragment, which a browser does not send. */
import { findOwner } from '../../src/platform/auth/owner.ts';
import { askWithEitherScheme } from '../access/either-scheme.ts';
import type { NodeOptions } from '../access/source.ts';
import { EXIT, Failure } from '../output/failure.ts';
import { print, printJson } from '../output/output.ts';

export async function printConsoleLink({ json, ...address }: NodeOptions): Promise<void> {
  const [node, { listening }] = await askWithEitherScheme(
    address,
    async (client) => [client.url, await client.status()] as const,
  );
  if (listening?.consolePort === undefined) {
    const hint = 'Start it without --no-console. A node of 0.6.0 or earlier prints its console at the start.';
    throw new Failure(EXIT.failed, 'RouteUnknown', 'The node reports no console.', { hint });
  }
  const owner = await findOwner(node);
  const link = new URL(`${node.pathname.replace(/\/$/, '')}/ui/`, owner?.origin ?? node);
  if (listening.consolePort !== listening.port) link.port = String(listening.consolePort);
  if (owner !== undefined) link.hash = `token=${owner.token}`;
  await (json ? printJson({ url: link.href }) : print(link.href));
}
