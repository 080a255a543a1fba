/** Scrapes `/metrics` from the first visit to the Health page on, so that the charts also cover time on other pages. */
import { useEffect, useState } from 'preact/hooks';
import type { Client, ClientError } from '../../api/client/index.ts';
import { savedToken } from '../token.ts';
import { History, type Point, sampleOf } from './samples.ts';

const SCRAPE_MS = 2_000;

interface Recording {
  readonly client: Client;
  /** The saved token when the recording began. */
  readonly token: string | undefined;
  readonly history: History;
  error?: Error | undefined;
  changed?: (() => void) | undefined;
}

let current: Recording | undefined;

export function useHistory(client: Client): { readonly points: readonly Point[]; readonly error: Error | undefined } {
  const [, setCount] = useState(0);
  if (current?.client !== client) {
    current = { client, token: savedToken(), history: new History() };
    void record(current);
  }
  const recording = current;
  useEffect(() => {
    recording.changed = () => setCount((count) => count + 1);
    recording.changed();
    return () => void (recording.changed = undefined);
  }, [recording]);
  return { points: recording.history.points, error: recording.error };
}

/** Ends when the user signs out, the token is rejected or the client is replaced. A hidden tab sends no requests. */
async function record(recording: Recording): Promise<void> {
  if (recording !== current || recording.token !== savedToken()) return;
  let text = '';
  try {
    if (!document.hidden) text = await recording.client.metrics();
    recording.error = undefined;
  } catch (error) {
    recording.error = error as Error;
  }
  recording.history.add(sampleOf(text, Date.now()));
  recording.changed?.();
  if ((recording.error as ClientError | undefined)?.status !== 401) setTimeout(() => void record(recording), SCRAPE_MS);
}
