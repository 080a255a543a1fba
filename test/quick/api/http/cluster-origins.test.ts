/** Which origins follow from the addresses that members advertise. */
import { expect, test } from 'vitest';
import { clusterOrigins } from '../../../../src/api/http/server/cluster-origins.ts';

const LAN = 'http://192.168.1.7:7717';
const LOOPBACK = 'http://127.0.0.1:7717';

test.each([
  [LAN, LAN, true, false],
  [LAN, 'http://shop.local:7717', true, false],
  [LAN, 'http://nas:7717', true, false],
  [LAN, 'http://localhost:7717', true, false],
  [LAN, 'http://shop.local:7718', false, false],
  [LAN, 'https://shop.local:7717', false, false],
  [LAN, 'http://shop.local.example:7717', false, false],
  [LAN, 'http://other.example:7717', false, false],
  [LAN, 'http://192.168.1.8:7717', false, false],
  [LAN, 'http://[2001:db8::1]:7717', false, false],
  [LAN, 'http://other.example@nas:7717', false, false],
  ['http://[fd00::7]:80', 'http://nas.lan', true, false],
  [LOOPBACK, LOOPBACK, true, true],
  [LOOPBACK, 'http://localhost:7717', true, true],
  [LOOPBACK, 'http://nas.lan:7717', true, false],
  [LOOPBACK, 'http://localhost:3000', false, false],
  ['wss://app.example:443/kv', 'https://app.example', true, false],
  ['https://app.example', 'https://localhost', false, false],
  ['app://bundle', 'null', false, false],
  ['http://', '', false, false],
])('a member at %s and a page at %s: with a key %s, without %s', (address, origin, ...expected) => {
  const members = [{ role: 'member', status: 'up', addresses: [address] }] as const;
  expect([true, false].map((hasKey) => clusterOrigins(members, hasKey)(origin))).toEqual(expected);
});
