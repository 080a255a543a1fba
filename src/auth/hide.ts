/** Node's name for the method that prints an object; nobody calls it in a page. */
const INSPECT = Symbol.for('nodejs.util.inspect.custom');

/** Makes the secrets of an object invisible to those who list its properties or print it. */
export function hide(holder: object, name: string): void {
  for (const property of Object.keys(holder)) Object.defineProperty(holder, property, { enumerable: false });
  Object.defineProperty(holder, INSPECT, { value: () => `${name}(hidden)` });
}
