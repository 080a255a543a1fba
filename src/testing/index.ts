/**
 * `hearsay/testing`: simulated clusters. `testApp`, `testConvergence` and `testAgreement` are for apps built on the store.
 * The other exports are the simulators that test hearsay itself, for anyone who wants to search for bugs in it.
 */
export type { AppStore } from '../store/app-store.ts';
export {
  AGREEMENT_PROFILES,
  type AgreementFailure,
  type AgreementSimulationOptions,
  type AgreementSimulationReport,
  formatAgreementReport,
  simulateAgreement,
} from './agreement/simulate.ts';
export { type AgreementTestOptions, testAgreement, type TestProcess } from './agreement/test-agreement.ts';
export type { AppAction, AppDevice, AppMember, AppTestOptions, AppVersion, UserRights } from './app/options.ts';
export { type AppTestReport, testApp } from './app/test-app.ts';
export { type Action, type ConvergenceOptions, type TestStore, testConvergence } from './convergence.ts';
export { SimulationFailure } from './failure.ts';
export { PROFILE_NAMES, type ProfileName } from './profiles.ts';
export { randomSchedule } from './random-schedule.ts';
export { Random } from './random.ts';
export { type RunOptions, type RunResult, runSchedule } from './run.ts';
export { formatSchedule, parseSchedule, type Schedule, type Step } from './schedule.ts';
export { SCRIPTS } from './scripts.ts';
export { shrink } from './shrink.ts';
export {
  type Failure,
  formatFailure,
  formatReport,
  missingFrom,
  type Report,
  type SimulateOptions,
  simulate,
} from './simulate.ts';
export { formatSpacesReport, SPACES_PROFILES, simulateSpaces } from './spaces/simulate.ts';
