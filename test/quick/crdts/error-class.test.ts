/** `instanceof` recognises an error from any copy of the package. */
import { expect, test } from 'vitest';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { MethodNotAllowed } from '../../../src/api/http/routes.ts';

/** The query makes it a second copy, even if the imports above are resolved to dist/ too (vitest.config.ts). */
const BUILT = new URL('../../../dist/crdts/errors/error.js?copy', import.meta.url).href;

test('instanceof recognises an error from another copy of the package', async () => {
  const copy = (await import(/* @vite-ignore */ BUILT)) as { readonly HearsayError: typeof HearsayError };
  expect(copy.HearsayError).not.toBe(HearsayError);
  const other: unknown = new copy.HearsayError('InvalidValue', 'of another copy');
  expect(other instanceof HearsayError).toBe(true);
  expect(new HearsayError('InvalidValue', 'of this one') instanceof copy.HearsayError).toBe(true);
  expect(other instanceof MethodNotAllowed).toBe(false);
  for (const foreign of [new Error('x'), Object.assign(new Error('x'), { code: 'ENOENT' }), { code: 'x', facts: {} }])
    expect(foreign instanceof HearsayError).toBe(false);
});
