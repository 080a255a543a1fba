/** A page with `hearsay/files`, bundled as an app's own code is (test/full/e2e/browser/files.test.ts). */
import { open } from 'hearsay';
import { filesOf } from 'hearsay/files';
import { undoHistory } from 'hearsay/live';

Object.assign(globalThis, { hearsay: { open, filesOf, undoHistory } });
