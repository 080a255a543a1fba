/** The options that `restore` infers from the addresses of the old members. */
import { expect, test } from 'vitest';
import { reachFlags } from '../../../bin/service/restored-start.ts';

test.each([
  ['http://192.168.1.7:7717', { lan: [] }],
  ['http://10.0.0.2:7717', { lan: [] }],
  ['http://172.20.0.2:7717', { lan: [] }],
  ['http://[fd00::7]:7717', { lan: [] }],
  ['http://nas.local:7717', { lan: [] }],
  ['http://203.0.113.7:7717', { host: ['0.0.0.0'] }],
  ['https://sync.example.com', { host: ['0.0.0.0'] }],
  ['http://localhost:7717', {}],
  ['http://127.0.0.1:7717', {}],
  ['no URL', {}],
])('a member that was at %s starts with %j', (address, flags) => {
  expect(reachFlags([address])).toEqual(flags);
});
