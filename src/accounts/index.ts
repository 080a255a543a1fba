/** `hearsay/accounts`: hands writes that cannot be saved back to the app. See docs/guides/ACCOUNTS.md. */
export { type RefusedWrite, type RefusedWrites, refusedWrites } from './refused.ts';
export { type WithheldWrite, type WithheldWrites, withheldWrites } from './withheld.ts';
