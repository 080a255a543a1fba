/** What `doctor` says about the members that serve an app. */
import { expect, test } from 'vitest';
import { checkApp } from '../../../../src/api/diagnosis/app.ts';
import type { AppReport } from '../../../../src/api/types/app-servers.ts';
import type { Status } from '../../../../src/api/types/responses.ts';

const DAY_MS = 86_400_000;
const mdns = { name: 'shop.local', isAnswering: true, conflicts: [], failure: null };
const certificate = { issuer: 'mkcert', expiresMs: 400 * DAY_MS, coversUrl: true, coversAddress: true };
const DOCKER = { address: '172.17.0.1', subnet: '172.17.0.0/16' };

type Changes = Partial<AppReport> & { readonly state?: string };

function findings(...servers: Changes[]): string {
  const names = ['ann', 'bob'].slice(0, servers.length);
  const members = names.map((name, i) => ({ node: name, name, peer: { state: servers[i]?.state ?? 'alive' } }));
  const appServers = names.map((node, i) => ({
    ...{ node, url: 'https://shop.local:7717/', files: 'f', library: 'l', hasWorker: true, mdns, certificate },
    addresses: [{ address: `10.0.0.${i + 1}`, subnet: '10.0.0.0/24' }, DOCKER],
    ...servers[i],
  }));
  const found = checkApp({ members, appServers } as unknown as Status, (text) => text);
  return found.map(({ state, text }) => `${state}: ${text}`).join('\n');
}

const plain = { mdns: null, certificate: null };
const proxied = { ...plain, url: 'https://app.example/' };

test.each<[string, Changes[], RegExp]>([
  ['no app', [], /^$/],
  ['a sound set-up', [{}, {}], /^good/],
  ['one name behind proxies', [proxied, proxied], /^good/],
  ['loopback', [{ ...plain, url: 'http://127.0.0.1:7717/' }], /^skipped/],
  ['one server', [{}], /^warning: Only ann/],
  ['one server left', [{}, { state: 'down' }], /^warning: .*only ann is up/],
  ['no shared name', [{}, { mdns: null, url: 'https://10.0.0.2:7717/' }], /^warning: .*no shared name.*bob: 10.0.0.2/],
  ['two names', [{}, { url: 'https://till.local:7717/' }], /^warning: .*no shared name/],
  ['two ports', [{}, { url: 'https://shop.local:7718/' }], /^bad: .*different URLs/],
  ['two schemes', [{}, { url: 'http://shop.local:7717/', certificate: null }], /^bad: .*URLs.*\n.*no TLS on bob/],
  ['other files', [{}, { files: 'g' }], /^warning: .*different app files/],
  ['too many files', [{}, { files: null }], /^warning: .*on bob cannot be compared/],
  ['another release', [{}, { library: 'm' }], /^warning: .*different builds/],
  ['no service worker', [{ hasWorker: false }, { hasWorker: false }], /^warning: .*no service worker/],
  ['a wrong name', [{}, { certificate: { ...certificate, coversUrl: false } }], /^bad: .*bob is not valid for shop/],
  ['a wrong address', [{}, { certificate: { ...certificate, coversAddress: false } }], /^warning: .*its addresses/],
  ['two authorities', [{}, { certificate: { ...certificate, issuer: 'x' } }], /^warning: .*different issuers/],
  ['a conflict', [{}, { mdns: { ...mdns, conflicts: ['10.0.0.9'] } }], /^bad: bob hears .*10.0.0.9/],
  ['no multicast', [{}, { mdns: { ...mdns, isAnswering: false, failure: 'x' } }], /^bad: bob cannot answer/],
  ['a silent member', [{}, { mdns: { ...mdns, isAnswering: false } }], /^warning: bob does not answer/],
  ['two subnets', [{}, { addresses: [{ address: '10.9.0.2', subnet: '10.9.0.0/24' }, DOCKER] }], /cross routers/],
])('doctor on an app with %s', (_, servers, expected) => {
  expect(findings(...servers)).toMatch(expected);
});
