/** The files feature of a leaf that stores no contents: in Node, or in a page's memory. */
import type { LocalSpace } from '../space/local-space.ts';
import type { FilesFeature } from './feature.ts';
import type { LeafDial } from '../../access/features.ts';

export function leafFiles({ config }: LocalSpace, dial: LeafDial, hash?: FilesFeature['hash']): FilesFeature {
  return { dial, hash, space: config.space };
}
