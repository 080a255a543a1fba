import { expect, test } from 'vitest';
import type { Member } from '../../../src/api/client/index.ts';
import { addressesOf } from '../../../src/console/devices/addresses.ts';

const LAN = 'http://192.168.1.7:7717';

test.each([
  [
    'loopback is left out',
    'http://localhost:7717',
    '127.0.0.1',
    ['http://127.0.0.1:7717', 'http://[::1]:7717'],
    false,
    [],
  ],
  ['a local console offers the LAN address', 'http://127.0.0.1:7718', '0.0.0.0', [LAN], true, [`${LAN}/`]],
  ["an app is on the node's port", 'http://nas.lan:7718', '0.0.0.0', [LAN], true, [`${LAN}/`, 'http://nas.lan:7717/']],
  [
    "without an app, the console's address is first",
    'https://a.example/db/',
    '::',
    [LAN],
    false,
    ['https://a.example/db/', `${LAN}/`],
  ],
  [
    "a proxy's path is kept",
    'https://admin.example',
    '127.0.0.1',
    ['wss://a.example/db/v1/sync'],
    true,
    ['https://a.example/db/'],
  ],
])('invitation addresses: %s', (_, api, host, addresses, hasApp, expected) => {
  const members = [{ isSelf: true, addresses } as unknown as Member];
  expect(addressesOf({ members, listening: { host, port: 7_717 } }, new URL(api), hasApp)).toEqual(expected);
});
