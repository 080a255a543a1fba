/** `store.inspect()` in a browser. The real inspector is loaded on first use, or runs in the leader tab. */
import type { Inspector, InspectorHost } from '../../api/store/space/inspector.ts';

type Ask = (method: string, values: readonly unknown[]) => Promise<unknown>;

/**
 * Returns an inspector that forwards its calls to `ask`. For `verify`, `ask` resolves to an array or an async iterable.
 */
export function inspectorBy(ask: Ask): Inspector {
  async function* verify(...values: unknown[]): AsyncGenerator {
    yield* (await ask('verify', values)) as AsyncIterable<unknown> | Iterable<unknown>;
  }
  const methodOf = (name: string): unknown => {
    // Every other name is an async method. `then` must be absent, because awaiting the inspector itself looks it up.
    if (name === 'then') return undefined;
    return name === 'verify' ? verify : (...values: unknown[]) => ask(name, values);
  };
  return new Proxy({}, { get: (_, name) => methodOf(String(name)) }) as Inspector;
}

export function inspectorOf(host: InspectorHost): Inspector {
  type Methods = Record<string, (...values: readonly unknown[]) => unknown>;
  let loading: Promise<Methods> | undefined;
  const load = (): Promise<Methods> =>
    (loading ??= import('../../api/store/space/inspector.ts').then(({ Inspector }) => new Inspector(host) as never));
  return inspectorBy(async (method, values) => (await load())[method]?.(...values));
}
