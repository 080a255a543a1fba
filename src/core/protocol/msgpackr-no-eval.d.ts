/**
 * Types for the build of msgpackr that does not evaluate code, and so runs under a strict content security policy. It
 * ships without types.
 */
declare module 'msgpackr/index-no-eval' {
  export { Packr, Unpackr } from 'msgpackr';
}
