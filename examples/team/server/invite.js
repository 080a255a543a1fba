/** `npm run invite`: prints a link that signs a user in once, for a site without a provider. Run it as a member's user, or as root. */
import { randomUUID } from 'node:crypto';
import { asOwner } from 'hearsay';
import { Client } from 'hearsay/client';

const LINK_MS = 24 * 3_600_000;
// As in src/schema.ts, which Node cannot import.
const USER_BYTES_MAX = 190;

const [site = '', user = '', ...rest] = process.argv.slice(2);
if (
  !/^https?:/.test(site) ||
  !URL.canParse(site) ||
  !user ||
  Buffer.byteLength(user) > USER_BYTES_MAX ||
  rest.length > 0
) {
  console.error('Pass the address of the site and the id of a user, as in: npm run invite https://app.example ann');
  process.exit(2);
}

const { HEARSAY_URL = 'http://127.0.0.1:7717', HEARSAY_TOKEN } = process.env;
try {
  const client = new Client(HEARSAY_URL, HEARSAY_TOKEN ? { token: HEARSAY_TOKEN } : { fetch: asOwner(fetch) });
  // server/links.ts reads these.
  const claims = { link: 'sign-in', id: randomUUID(), issuedMs: Date.now() };
  const { token } = await client.issueToken({ user, ttlMs: LINK_MS, claims });
  console.log(`${new URL(site).origin}/#/sign-in/${token}`);
} catch (error) {
  console.error(error.message);
  process.exit(1);
}
