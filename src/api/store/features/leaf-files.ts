/** The files feature of a leaf that stores no contents: in Node, or in a page's memory. Its only unsent files are the running calls of `put`. */
import type { LocalSpace } from '../space/local-space.ts';
import type { FilesFeature, LeafDial } from './feature.ts';

export function leafFiles({ config, node }: LocalSpace, dial: LeafDial, hash?: FilesFeature['hash']): FilesFeature {
  let count = 0;
  const change = (by: number): void => {
    count += by;
    queueMicrotask(() => node.run(() => {}));
  };
  return {
    dial,
    hash,
    space: config.space,
    putCount: () => count,
    putBegan: () => {
      change(1);
      return () => change(-1);
    },
  };
}
