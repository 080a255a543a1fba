/**
 * Keeps copies of hearsay apart that do not fit together. One program often has two: the command is installed globally and
 * loads rules that import the app's copy, or a page bundles `hearsay/collections` and gets its store from a node.
 *
 * Stores, handles, clients, definitions and rules cross between the copies, and each carries the number of their interface
 * (src/api/access). Whoever receives one checks it before anything is written. The number changes only with that
 * interface, which test/quick/project/interface.test.ts enforces. So most releases can be mixed.
 *
 * Releases up to 0.6.0 have no number, and check none. But each reads some member that has since got another name. That
 * *former name* throws the same error.
 */
import { HearsayError } from '../errors/error.ts';

export const INTERFACE_NUMBER = 1;

/** Every release reads this key, so it must not change. */
const NUMBER = Symbol.for('hearsay.interface');

const nameOf = (number: unknown): string => (typeof number === 'number' ? `interface ${number}` : '0.6.0 or earlier');

function mismatch(what: string, itsNumber: unknown, usersNumber: unknown): HearsayError {
  const text =
    `${what} is from one copy of hearsay (${nameOf(itsNumber)}), and is used by another (${nameOf(usersNumber)}). ` +
    'Install the version of hearsay that the node runs in the app too. Then build the app again, and restart the node.';
  return new HearsayError('VersionMismatch', text, { interfaces: [itsNumber ?? 0, usersNumber ?? 0] });
}

/** Gives an object or a prototype the number. `what` names it in the error, as in "The rule". */
export function numbered<T extends object>(object: T, what: string, ...formerNames: readonly string[]): T {
  const get = (): never => {
    throw unnumberedUser(what);
  };
  for (const name of formerNames) Object.defineProperty(object, name, { get });
  return Object.assign(object, { [NUMBER]: INTERFACE_NUMBER });
}

export const unnumberedUser = (what: string): HearsayError => mismatch(what, INTERFACE_NUMBER, undefined);

export const hasNumber = (object: object): boolean => NUMBER in object;

/** Takes an object that some copy of hearsay has made. Throws `VersionMismatch` unless that has this copy's number. */
export function checkNumber(object: object, what: string): void {
  const number = (object as { [NUMBER]?: unknown })[NUMBER];
  if (number !== INTERFACE_NUMBER) throw mismatch(what, number, INTERFACE_NUMBER);
}
