/** For the default case of a `switch` over a closed union. The call fails to compile if a case is missing. */
export function unreachable(value: never): never {
  throw new Error(`Unreachable: ${String(value)}.`);
}
