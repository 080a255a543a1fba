/**
 * `hearsay` in a browser. Start with `open`. It exports the same names and types as src/index.ts. Features that a
 * browser cannot support throw `NotInBrowser`.
 */
/*! hearsay, MIT License */
import { notInBrowser } from './config.ts';

export { HearsayError } from '../../crdts/errors/error.ts';
export { open } from './open.ts';

const impossible = (name: string, why: string) => (): never => {
  throw notInBrowser(`${name}()`, why);
};

const NO_FILES = 'It needs files. Run it in Node.';
const NO_KEY = 'The cluster key is for members. Use a token.';

export const asOwner = impossible('asOwner', NO_FILES);
export const backupInfo = impossible('backupInfo', NO_FILES);
export const backupSince = impossible('backupSince', NO_FILES);
export const compact = impossible('compact', NO_FILES);
export const generateKey = impossible('generateKey', NO_KEY);
export const issueToken = impossible('issueToken', NO_KEY);
export const loadKey = impossible('loadKey', NO_KEY);
export const nearby = impossible('nearby', 'Pages cannot scan the network.');
export const openReadOnly = impossible('openReadOnly', NO_FILES);
export const parseKey = impossible('parseKey', NO_KEY);
export const planClusterRestore = impossible('planClusterRestore', NO_FILES);
export const restore = impossible('restore', NO_FILES);
export const restoreCluster = impossible('restoreCluster', NO_FILES);
export const saveKey = impossible('saveKey', NO_KEY);
