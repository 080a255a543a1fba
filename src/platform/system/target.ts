/** Which build this is. The one for browsers replaces this module with src/browser/platform/target.ts. */
export const IS_BROWSER_BUILD: boolean = false;
