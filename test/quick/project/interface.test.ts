/**
 * The number of the interface between copies of hearsay changes whenever that interface does
 * (crdts/handles/interface-number.ts).
 *
 * test/fixtures/interfaces has a file for each number, with a digest of each declaration that the interface reaches.
 * Comments, bodies, private members and the names of parameters do not count, and neither does the file that has a
 * declaration. After a change:
 *
 * - If no release has the number yet, run this test with `--update`.
 * - Otherwise raise `INTERFACE_NUMBER` first, and add the upgrade step to the changelog.
 *
 * A change of meaning under the same types needs a new number too. No test sees that.
 */
import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseSync } from 'vite';
import { expect, test } from 'vitest';
import { INTERFACE_NUMBER } from '../../../crdts/handles/interface-number.ts';
import RELEASED from '../../fixtures/releases.json' with { type: 'json' };

const ROOT = fileURLToPath(new URL('../../..', import.meta.url));
const FIXTURE = `test/fixtures/interfaces/${INTERFACE_NUMBER}.txt`;

/** What one copy gets from another. */
const CROSSING = {
  'crdts/handles/host-owner.ts': ['HostOwner'],
  'crdts/deadlines/deadline-host.ts': ['DeadlineHost'],
  'src/api/access/contract.ts': ['SpaceAccess', 'IndexedSpace'],
  'src/api/access/features.ts': ['IndexesFeature'],
  'src/core/replica/rules/validation/rule.ts': ['AnyRule'],
  'src/api/client/rows.ts': ['RemoteRows'],
  'src/app/collections/schema/schema.ts': ['Schema'],
};
/** Each release may add to the first two, which are public. Only the store uses the members of `Write` that have the others. */
const LEFT_OUT = ['ErrorCode', 'Handles', 'Commit', 'Follower', 'Span', 'Spans'];

interface Node {
  readonly type: string;
  // oxlint-disable-next-line typescript/no-explicit-any -- The shape of a node depends on its type.
  readonly [field: string]: any;
}

type Read = (path: string) => string;

/** Returns a line for each declaration that the roots reach, sorted. */
function digestsOf(roots: Readonly<Record<string, readonly string[]>>, read: Read): string[] {
  const files = new Map<string, readonly Node[]>();
  const lines = new Map<string, string | undefined>();
  const visit = (path: string, name: string): void => {
    if (lines.has(`${path} ${name}`) || LEFT_OUT.includes(name)) return;
    lines.set(`${path} ${name}`, undefined);
    if (!files.has(path)) files.set(path, parseSync(path, read(path)).program.body);
    for (const statement of files.get(path)!) {
      const from: string | undefined = statement['source']?.value;
      const imported = (statement['specifiers'] as Node[] | undefined)?.find(({ local }) => local.name === name);
      if (imported && from?.startsWith('.'))
        visit(posix.join(posix.dirname(path), from), imported['imported']?.name ?? name);
      const outer: Node = statement['declaration'] ?? statement;
      const declared = ((outer['declarations'] ?? [outer]) as Node[]).find(({ id }) => id?.name === name);
      if (declared === undefined) continue;
      const shape = shapeOf(declared, (other) => visit(path, other));
      lines.set(`${path} ${name}`, `${name} ${createHash('sha256').update(shape).digest('hex').slice(0, 8)}`);
    }
  };
  for (const [path, names] of Object.entries(roots)) for (const name of names) visit(path, name);
  return [...lines.values()].filter((line) => line !== undefined).toSorted();
}

/** Returns what counts of a declaration as text, and calls `found` with each name that it refers to. */
function shapeOf(declared: Node, found: (name: string) => void): string {
  return JSON.stringify(declared, function (this: Node, field, value) {
    if (field === 'start' || field === 'end') return undefined;
    if (field === 'params' && !this.type.startsWith('TSTypeParameter'))
      return (value as Node[]).map((each) => {
        const { typeAnnotation, optional } = each['left'] ?? each;
        return [typeAnnotation, optional === true || 'left' in each, each.type === 'RestElement'];
      });
    if (this.type === 'ClassBody' && field === 'body')
      return (value as Node[]).filter(({ key, kind }) => key?.type === 'Identifier' && kind !== 'constructor');
    if (field === 'body' && /Function/.test(this.type)) return undefined;
    if (field === 'value' && this.type === 'PropertyDefinition' && !/Function/.test(value?.type)) return undefined;
    if (['typeName', 'exprName', 'superClass', 'expression'].includes(field) && value?.type === 'Identifier')
      found(value.name);
    return value;
  });
}

const read: Read = (path) => readFileSync(join(ROOT, path), 'utf8');

test('the interface is the one that its number stands for', async () => {
  await expect(`${digestsOf(CROSSING, read).join('\n')}\n`).toMatchFileSnapshot(join(ROOT, FIXTURE));
});

test('no release has another interface under the same number', () => {
  const others = Object.entries(RELEASED).filter(([, commit]) => {
    const { status, stdout } = spawnSync('git', ['-C', ROOT, 'show', `${commit}:${FIXTURE}`], { encoding: 'utf8' });
    return status === 0 && stdout !== read(FIXTURE);
  });
  expect(others).toEqual([]);
});

const FILES: Readonly<Record<string, string>> = {
  'a.ts': `import type { Part } from './b.ts'; /** Old. */ export interface Root { get(key: string): Part }`,
  'b.ts': `export class Part { #count = 0; size(): number { return 1; } } export interface Other { n: number }`,
};

test.each([
  ['get(', 'find(', true],
  ['key: string', 'key?: string', true],
  ['size(): number', 'size(): bigint', true],
  ['key: string', 'name: string', false],
  ['Old.', 'New.', false],
  ['return 1', 'return 2', false],
  ['#count', '#total', false],
  ['n: number', 'n: string', false],
])('replacing %s with %s changes an interface: %s', (before, after, isChanged) => {
  const [old, changed] = [before, after].map((text) =>
    digestsOf({ 'a.ts': ['Root'] }, (path) => FILES[path]!.replace(before, text)).join(),
  );
  expect(old !== changed).toBe(isChanged);
});
