/** The flag `--oidc-provider`. */
import { expect, test } from 'vitest';
import { oidcOf } from '../../../bin/input/oidc-flags.ts';

test('repeated flags and the variable give the same list', () => {
  const given = ['issuer=a,audience=x', 'audience=y,audience=z,issuer=b,jwks-url=keys?p=1'];
  for (const oidcProvider of [given, [given.join(' ')]])
    expect(oidcOf({ oidcProvider, oidcIssuer: '' })).toEqual([
      { issuer: 'a', audience: ['x'] },
      { issuer: 'b', audience: ['y', 'z'], jwksUrl: 'keys?p=1' },
    ]);
  expect(oidcOf({ oidcProvider: [''] })).toBeUndefined();
});

test.each(['a', 'issuer=a', 'audience=x,y', 'issuer=a,issuer=b,audience=x', 'issuer=a,audience=x,jwks=k'])(
  '%s is refused',
  (text) => {
    expect(() => oidcOf({ oidcProvider: [text] })).toThrow('Invalid --oidc-provider');
  },
);

test('beside it, the provider of --oidc-issuer keeps the ids of its users', () => {
  const flags = { oidcProvider: ['issuer=b,audience=x'], oidcAudience: ['y'] };
  expect(oidcOf({ ...flags, oidcIssuer: 'a' })).toEqual([
    { issuer: 'a', audience: ['y'], keepUserIds: true },
    { issuer: 'b', audience: ['x'] },
  ]);
  expect(() => oidcOf({ ...flags, oidcJwksUrl: 'keys' })).toThrow('requires --oidc-issuer');
});
