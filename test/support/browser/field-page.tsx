/** The page of use-field.test.ts: one input per field of a row and a search box, under Strict Mode, on the browser build of the store. */
import { open, type OpenOptions } from 'hearsay';
import { type ReactNode, StrictMode } from 'react';
import { flushSync } from 'react-dom';
import { createRoot } from 'react-dom/client';
import { z } from 'zod';
import { collection, defineCollection } from '../../../src/app/collections/index.ts';
import type { Store } from '../../../src/index.ts';
import { type UndoHistory, undoHistory } from '../../../src/app/live/index.ts';
import { PAUSE_MS } from '../../../src/app/binding/draft.ts';
import { StoreProvider, useField, useQueryIds, useSearchInput } from '../../../src/app/react/index.ts';

const tasks = defineCollection('tasks', {
  plain: '',
  required: z.string().min(1, 'Enter a title.'),
  trimmed: z.string().trim(),
  price: z.number().transform((euros) => euros * 100),
  done: false,
  urgent: z.boolean().optional(),
  amount: z.number().default(5),
  limit: z.number().optional(),
  age: z.number().min(18, 'Too young.').optional(),
  zip: z.string().min(5, 'Too short.').optional(),
});

const TYPES: Record<string, string> = { done: 'checkbox', urgent: 'checkbox', amount: 'number', limit: 'number' };

function Input({ id, name }: { id: string; name: keyof typeof tasks.fields }): ReactNode {
  const { props, issue } = useField(tasks, id, name);
  return (
    <p>
      {name === 'trimmed' ? <textarea id={name} {...props} /> : <input id={name} type={TYPES[name]} {...props} />}
      <output id={`${name}-issue`}>{issue}</output>
    </p>
  );
}

const places = defineCollection('places', { name: '', isOpen: false }, { search: ['name'] });

function Search(): ReactNode {
  const where = { isOpen: true };
  const { search, props } = useSearchInput(places, { where });
  return (
    <p>
      <input id="search" {...props} />
      <output id="found">{useQueryIds(places, { where, search }).join()}</output>
    </p>
  );
}

/** The timers that end typing, which run only when the test says so. The store keeps its real timers. */
const pauses = new Map<number, () => void>();
const [start, clear] = [window.setTimeout.bind(window), window.clearTimeout.bind(window)];
let lastPause = 0;
Object.assign(window, {
  setTimeout(run: () => void, ms: number, ...rest: unknown[]): number {
    if (ms !== PAUSE_MS) return start(run, ms, ...rest);
    pauses.set(--lastPause, run);
    return lastPause;
  },
  clearTimeout: (timer: number) => pauses.delete(timer) || clear(timer),
});

const root = createRoot(document.body.appendChild(document.createElement('main')));
let store: Store;
let history: UndoHistory;

const app = {
  async open(options: OpenOptions): Promise<void> {
    store = (await open(options)) as unknown as Store;
    history = undoHistory(store, { groupMs: 60_000 });
    await store.synced();
  },
  /** The inputs have no key for the row, so they stay mounted when it changes. */
  show(id: string): void {
    const inputs = (Object.keys(tasks.fields) as (keyof typeof tasks.fields)[]).map((name) => (
      <Input key={name} id={id} name={name} />
    ));
    flushSync(() =>
      root.render(
        <StrictMode>
          <StoreProvider store={store}>
            {inputs}
            <Search />
          </StoreProvider>
        </StrictMode>,
      ),
    );
  },
  row: (id: string) => collection(store, tasks).get(id),
  pause: (): void => pauses.forEach((run, timer) => pauses.delete(timer) && run()),
  undo: (): void => void history.undo(),
};

export type App = typeof app;
Object.assign(globalThis, { app });
