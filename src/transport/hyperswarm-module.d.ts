/** The package is not installed with hearsay, and has no types of its own; what is used of it is in hyperswarm.ts. */
declare module 'hyperswarm';
