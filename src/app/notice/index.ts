/** `hearsay/notice`: shows the user's unsaved work in a page without a provider. See docs/apps/REFUSALS.md. */
export { type NoticeOptions, showUnsaved } from './notice.ts';
export type { NoticeTexts } from './texts.ts';
