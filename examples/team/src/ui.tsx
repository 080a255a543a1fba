/** The parts that several screens share. */
import type { StoreStatus } from 'hearsay';
import { oneOf } from 'hearsay/collections';
import { liveStatus } from 'hearsay/live';
import { useLive, useQuery, useQueryAcross, useStore } from 'hearsay/react';
import { createContext, type ReactNode, use, useMemo, useRef, useState, useSyncExternalStore } from 'react';
import type { Session } from './auth/types.ts';
import { type Member, members, tasks } from './schema.ts';

export const SessionContext = createContext<Session | null>(null);
export const useSession = () => use(SessionContext)!;

export const isConnected = ({ peers }: StoreStatus) => peers.targets.some(({ state }) => state === 'linked');
export const useIsConnected = () => useLive(liveStatus(useStore()), isConnected);

/** The users who are in the team now, by name. */
export function usePeople() {
  const rows = useQuery(members, { orderBy: 'name' });
  return useMemo(() => rows.filter((row): row is Member => row.role !== null), [rows]);
}

/** Returns a function that gives a user's name, or undefined if they are not in the team. */
export function useNameOf() {
  const people = usePeople();
  return (user: unknown) => people.find((member) => member.user === user)?.name;
}

/** Looks up tasks in any of the user's teams. `titles` is by id, and lacks those that the device does not show. */
export function useTitles(wanted: readonly { space: string; task: string }[]) {
  const spaces = wanted.map(({ space }) => space);
  const { rows, isLoading } = useQueryAcross(spaces, tasks, { where: { id: oneOf(wanted.map(({ task }) => task)) } });
  return { titles: new Map(rows.map(({ row }) => [row.id, row.title])), isLoading };
}

export const counted = (count: number, noun: string) => `${count} ${noun}${count === 1 ? '' : 's'}`;

export function onHashChange(listener: () => void) {
  addEventListener('hashchange', listener);
  return () => removeEventListener('hashchange', listener);
}

/** The address `#/teams/7/note` is ['teams', '7', 'note']. */
export const useRoute = (): (string | undefined)[] =>
  useSyncExternalStore(onHashChange, () => location.hash)
    .split('/')
    .slice(1);

/**
 * Makes a double click count once. Its first click may remove or move a row, and the second would then hit the next one.
 * A button with `data-repeats` takes every click.
 */
export function ignoreSecondClick(event: MouseEvent) {
  const control = (event.target as Element).closest('button:not([data-repeats]), [type=checkbox]');
  if (event.detail < 2 || control === null) return;
  event.preventDefault();
  event.stopPropagation();
}

/** Runs a user's action, and keeps its error for display. */
export function useAction() {
  const [state, setState] = useState({ isBusy: false, error: '' });
  async function attempt(action: () => unknown) {
    setState({ isBusy: true, error: '' });
    try {
      await action();
      setState({ isBusy: false, error: '' });
    } catch (error) {
      setState({ isBusy: false, error: (error as Error).message });
    }
  }
  const run = (action: () => unknown) => void attempt(action);
  return { run, isBusy: state.isBusy, problem: <Problem>{state.error}</Problem> };
}

export const Problem = ({ children }: { children?: ReactNode }) =>
  children ? (
    <p className="problem" role="alert">
      {children}
    </p>
  ) : null;

interface TextFormProps {
  label: string;
  button: string;
  maxLength: number;
  submit: (text: string) => unknown;
  /** For a text that must outlast the form. */
  state?: [text: string, setText: (text: string) => void];
}

/** One input and a button. The text returns if `submit` fails. */
export function TextForm({ label, button, maxLength, submit, state }: TextFormProps) {
  const ownState = useState('');
  const [text, setText] = state ?? ownState;
  const input = useRef<HTMLInputElement>(null);
  const { run, problem } = useAction();
  async function send() {
    setText('');
    try {
      if (text.trim() !== '') await submit(text.trim());
    } catch (error) {
      setText(input.current?.value || text);
      throw error;
    }
  }
  return (
    <>
      <form
        className="row"
        onSubmit={(event) => {
          event.preventDefault();
          run(send);
        }}
      >
        <input
          ref={input}
          aria-label={label}
          placeholder={label}
          maxLength={maxLength}
          value={text}
          onChange={(event) => setText(event.target.value)}
        />
        <button className="primary">{button}</button>
      </form>
      {problem}
    </>
  );
}

export function CopyLink({ label, link }: { label: string; link: string }) {
  const { run, problem } = useAction();
  return (
    <>
      <div className="row">
        <input aria-label={label} readOnly value={link} onFocus={(event) => event.target.select()} />
        <button onClick={() => run(() => navigator.clipboard.writeText(link))}>Copy</button>
      </div>
      {problem}
    </>
  );
}

const COLORS = ['#c2410c', '#15803d', '#1d4ed8', '#9333ea', '#be185d', '#0e7490'];
export const colorOf = (id: string) =>
  COLORS[Array.from(id).reduce((sum, letter) => sum + letter.charCodeAt(0), 0) % COLORS.length];

export const Avatar = ({ id, name }: { id: string; name: string }) => (
  <span className="avatar" aria-hidden style={{ backgroundColor: colorOf(id) }}>
    {Array.from(name)[0]}
  </span>
);

/** Saves a file. Opening it instead would let a colleague's HTML run as part of the app. */
export function download(file: File) {
  const href = URL.createObjectURL(new Blob([file], { type: 'application/octet-stream' }));
  Object.assign(document.createElement('a'), { href, download: file.name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}
