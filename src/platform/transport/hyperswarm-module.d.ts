/** The package is not installed with hearsay and has no type declarations. hyperswarm.ts declares the parts it uses. */
declare module 'hyperswarm';
