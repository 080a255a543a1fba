/** The symbol of Node's custom inspection method. It has no effect in a browser. */
const INSPECT = Symbol.for('nodejs.util.inspect.custom');

/** Hides an object's secrets from property enumeration and printing. */
export function hide(target: object, name: string): void {
  for (const property of Object.keys(target)) Object.defineProperty(target, property, { enumerable: false });
  Object.defineProperty(target, INSPECT, { value: () => `${name}(hidden)` });
}
