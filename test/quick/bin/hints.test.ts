/** The hints of errors advise only options that the failed command has. */
import { expect, test } from 'vitest';
import { failureOf, fittedHint, HINTS } from '../../../bin/output/failure.ts';

const hintOf = (code: string, flags: readonly string[]) => fittedHint(failureOf({ code, message: '' }), flags);

test('a command without options is advised none, except those of other commands', () => {
  const advised = Object.keys(HINTS).filter((code) => hintOf(code, [])?.includes('--'));
  expect(advised).toEqual(['KeyMissing', 'NotRemoved', 'AgreementConflict']);
});

test('a command is advised the options that it has', () => {
  for (const [code, hint] of Object.entries(HINTS)) expect(hintOf(code, hint.match(/--[a-z-]+/g) ?? [])).toBe(hint);
  expect(hintOf('QuorumNotReached', ['--r'])).toMatch(/unreachable\. To require fewer members, lower --r\.$/);
});

test('a refusal that names its own next step gets no other', () => {
  const hint = (code: string, message: string) => failureOf({ code, message }).hint;
  expect(hint('NotPermitted', 'Do it on the server, or add allowAgreement() to the rules.')).toBeUndefined();
  expect(hint('WriteRefused', 'The quota of 5 bytes would be exceeded. Delete some data.')).toBeUndefined();
  expect(hint('WriteRefused', 'Not yours.')).toContain('admin tokens too');
});
