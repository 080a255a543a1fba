/** Replaces src/platform/system/target.ts in the build for browsers. */
export const IS_BROWSER_BUILD: boolean = true;
