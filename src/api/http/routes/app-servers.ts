/** The schema of what members report about their web app (types/app-servers.ts). */
import { BOOLEAN, ID, list, NUMBER, object, orNull, TEXT } from '../schema.ts';

export const APP_SERVER = object(
  {
    node: ID,
    url: { ...orNull(TEXT), description: "The app's URL: under the shared name, or at the member's first address." },
    addresses: list(object({ address: TEXT, subnet: TEXT })),
    files: { ...orNull(TEXT), description: "A digest of the app's files." },
    library: { ...orNull(TEXT), description: 'A digest of the files under /hearsay/.' },
    hasWorker: BOOLEAN,
    mdns: orNull(object({ name: TEXT, isAnswering: BOOLEAN, conflicts: list(TEXT), failure: orNull(TEXT) })),
    certificate: orNull(object({ issuer: TEXT, expiresMs: NUMBER, coversUrl: BOOLEAN, coversAddress: BOOLEAN })),
  },
  { title: 'AppServer', description: 'A member that serves a web app.' },
);
