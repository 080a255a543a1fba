/**
 * `hearsay/testing`: simulated clusters, for the tests of apps that are built on the store. The simulators that test hearsay
 * itself are not exported. `hearsay simulate` runs them.
 */
export type { AppStore } from '../api/store/app-store.ts';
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
export type { ProfileName } from './core/profiles.ts';
export { Random } from './kit/random.ts';
