/** The entry of the bundle that has the mutants of mutants.ts. */
export { SCRIPTS } from '../../../src/testing/core/scripts.ts';
export { simulate } from '../../../src/testing/core/simulate.ts';
export { runRuleScript, simulateRules, simulateUploads } from '../rules/scripts.ts';
