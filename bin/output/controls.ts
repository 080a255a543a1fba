/** Escapes terminal control characters in what the command prints. The CSV writer uses the same rules. */
export * from '../../src/api/text/controls.ts';
