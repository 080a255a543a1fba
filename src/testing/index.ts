/**
 * `hearsay/testing`: simulated clusters. `testApp`, `testConvergence` and `testAgreement` are for apps built on the store.
 * The other exports are the simulators that test hearsay itself, for anyone who wants to search for bugs in it.
 */

// Every export here is public, including the simulators, so none may be renamed or removed (docs/lan/UPGRADING.md).
// test/full/project/surface/exports.txt lists them.
export type { AppStore } from '../api/store/app-store.ts';
export {
  AGREEMENT_PROFILES,
  type AgreementFailure,
  type AgreementSimulationOptions,
  type AgreementSimulationReport,
  formatAgreementReport,
  simulateAgreement,
} from './agreement/simulate.ts';
export { type AgreementTestOptions, testAgreement, type TestProcess } from './agreement/test-agreement.ts';
export type {
  AppAction,
  AppDevice,
  AppMember,
  AppScript,
  AppTestOptions,
  AppVersion,
  UserRights,
} from './app/options.ts';
export { type AppTestReport, testApp } from './app/test-app.ts';
export {
  type Action,
  type ConvergenceOptions,
  type ConvergenceReport,
  type TestStore,
  testConvergence,
} from './core/convergence.ts';
export { SimulationFailure } from './kit/failure.ts';
export { PROFILE_NAMES, type ProfileName } from './core/profiles.ts';
export { randomSchedule } from './core/random-schedule.ts';
export { Random } from './kit/random.ts';
export { type RunOptions, type RunResult, runSchedule } from './core/run.ts';
export { formatSchedule, parseSchedule, type Schedule, type Step } from './core/schedule.ts';
export { SCRIPTS } from './core/scripts.ts';
export { shrink } from './core/shrink.ts';
export {
  type Failure,
  formatFailure,
  formatReport,
  missingFrom,
  type Report,
  type SimulateOptions,
  simulate,
} from './core/simulate.ts';
export { formatSpacesReport, SPACES_PROFILES, simulateSpaces } from './spaces/simulate.ts';
