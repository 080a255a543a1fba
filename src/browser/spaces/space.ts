/** What only a page that is opened with `space` needs. `open` loads it on demand. */
export { ConnectedSpace } from '../../api/store/device/connected-space.ts';
export { nameInSpace } from './space-names.ts';
export { tallySpace } from './space-tally.ts';
export { markWrites, setWrittenMark } from './written-mark.ts';
export { followOwner } from './space-owner.ts';
