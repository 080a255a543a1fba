/**
 * Fills dist/types with the declarations that the entry points refer to. tsc writes one for every source file, and no user's compiler
 * would read most of them.
 *
 * It is JavaScript because Node runs it without a build.
 */
import { execFileSync } from 'node:child_process';
import { cpSync, readFileSync } from 'node:fs';
import { join, relative } from 'node:path';

const { exports } = JSON.parse(readFileSync('package.json', 'utf8'));
const entryPoints = Object.values(exports).flatMap(({ types }) => types?.replace('dist/types/', 'dist/') ?? []);

const options = ['--ignoreConfig', '--listFilesOnly', '--module', 'nodenext'];
const listed = execFileSync(process.execPath, ['node_modules/typescript/bin/tsc', ...options, ...entryPoints]);
for (const file of listed.toString().trim().split(/\r?\n/)) {
  const path = relative('dist', file);
  if (/^(crdts|src)[\\/]/.test(path)) cpSync(file, join('dist/types', path));
}
