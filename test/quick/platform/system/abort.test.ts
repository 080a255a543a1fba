/** The waits that a signal can end, and the listeners that they leave. */
import { getEventListeners } from 'node:events';
import { expect, test } from 'vitest';
import { abortWith, pause, unlessAborted } from '../../../../src/platform/system/abort.ts';

const listenerCount = (signal: AbortSignal): number => getEventListeners(signal, 'abort').length;
const reason = new Error('stop');

test('many waits on a signal share one listener, and remove it when they end', async () => {
  const { signal } = new AbortController();
  const waits = Array.from({ length: 20 }, () => pause(0, signal));
  expect(listenerCount(signal)).toBe(1);
  await Promise.all(waits);
  expect(listenerCount(signal)).toBe(0);
});

test('an abort rejects open and later waits with its reason', async () => {
  const controller = new AbortController();
  const { signal } = controller;
  expect(await unlessAborted(Promise.resolve(1), signal)).toBe(1);
  const open = [pause(1e6, signal), unlessAborted(new Promise(() => {}), signal)];
  controller.abort(reason);
  await Promise.all([...open, pause(1e6, signal)].map((wait) => expect(wait).rejects.toBe(reason)));
  expect(listenerCount(signal)).toBe(0);
});

test('abortWith passes on the reason of the first signal that aborts', () => {
  const [inner, first, second] = [new AbortController(), new AbortController(), new AbortController()];
  const stopListening = abortWith(inner, first.signal, undefined, second.signal);
  second.abort(reason);
  expect(inner.signal.reason).toBe(reason);
  stopListening();
  expect(listenerCount(first.signal)).toBe(0);

  const late = new AbortController();
  abortWith(late, second.signal);
  expect(late.signal.reason).toBe(reason);
});
