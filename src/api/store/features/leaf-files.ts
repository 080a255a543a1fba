/** The files feature of a leaf in Node. It stores no contents, so its only unsent files are the running calls of `put`. */
import type { LocalSpace } from '../space/local-space.ts';
import type { FilesFeature, LeafDial } from './feature.ts';

export function leafFiles({ config, node }: LocalSpace, dial: LeafDial): FilesFeature {
  let count = 0;
  const change = (by: number): void => {
    count += by;
    queueMicrotask(() => node.run(() => {}));
  };
  return {
    dial,
    space: config.space,
    putCount: () => count,
    putBegan: () => {
      change(1);
      return () => change(-1);
    },
  };
}
