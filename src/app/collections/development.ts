/** Some warnings are only for the developer of an app, and are left out of its production build. */

export function isDevelopment(): boolean {
  try {
    // Bundlers replace exactly this expression.
    return process.env.NODE_ENV !== 'production';
  } catch {
    // A page without a bundler has no `process`, and no production build.
    return true;
  }
}
