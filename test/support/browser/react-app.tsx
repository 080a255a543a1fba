/** The components of react.test.ts. The test renders them on the server, and react-page.tsx in a browser. */
import { Component, memo, type ReactNode, useEffect, useLayoutEffect, useState } from 'react';
import { counter, defineCollection } from '../../../src/app/collections/index.ts';
import {
  useCollection,
  useCount,
  usePagedQuery,
  usePresence,
  useQuery,
  useQueryIds,
  useRow,
  useStatus,
  useStore,
  useValue,
} from '../../../src/app/react/index.ts';

export const tasks = defineCollection('tasks', { title: '', rank: 0, votes: counter() }, { indexes: ['rank'] });

/** One entry for each render that was committed. */
export const renders: string[] = [];

function useLog(entry: string): void {
  useLayoutEffect(() => void renders.push(entry));
}

export function Tasks(): ReactNode {
  const ids = useQueryIds(tasks, { orderBy: 'rank' });
  useLog(`list of ${ids.length}`);
  return ids.map((id) => <Task key={id} id={id} />);
}

const Task = memo(function Task({ id }: { id: string }) {
  const { update } = useCollection(tasks);
  const task = useRow(tasks, id);
  useLog(id);
  if (task === undefined) return null;
  return (
    <p>
      <input id={id} value={task.title} onChange={(event) => void update(id, { title: event.target.value })} />
      <output id={`${id}-votes`}>{task.votes}</output>
    </p>
  );
});

export function Summary(): ReactNode {
  const store = useStore();
  const visits = useValue(store.counter('visits'));
  const keys = useValue(store, 'visit');
  const titles = useQuery(tasks, { where: (task) => task.rank < 2, orderBy: 'rank' }).map(({ title }) => title);
  const first = useRow(tasks, 't0');
  const failure = useStatus((status) => status.failure?.code ?? null);
  const others = usePresence('summary');
  const text = `${visits} visits, ${keys.length} key, ${titles.join('+')}, ${first?.title}, ${failure}, ${others.size} others`;
  useLog(text);
  return <p>{text}</p>;
}

/** Every result feeds an effect that sets state, so a result that is new in each render would loop. */
export function Filtered({ least }: { least: number }): ReactNode {
  const rows = useQuery(tasks, { where: (task) => task.rank >= least, orderBy: (a, b) => b.rank - a.rank });
  const ids = useQueryIds(tasks, { where: { rank: least } });
  const status = useStatus(({ role }) => ({ role, least }));
  const [shown, show] = useState({ text: '' });
  useEffect(() => {
    show({ text: `${rows.map(({ id }) => id).join()} ${ids.join()} ${status.role} ${status.least}` });
  }, [rows, ids, status]);
  useLog('filtered');
  return <p>{shown.text}</p>;
}

export function Paged({ least }: { least: number }): ReactNode {
  const range = { rank: { gte: least } };
  const { rows, hasMore, loadMore } = usePagedQuery(tasks, {
    where: ({ votes }) => votes === 0,
    range,
    orderBy: 'rank',
    limit: 2,
  });
  const count = useCount(tasks, { range });
  return (
    <button type="button" onClick={loadMore}>
      {`${rows.map(({ id }) => id).join()} of ${count}${hasMore ? ', more' : ''}`}
    </button>
  );
}

let tickCount = 0;

/** The newest tasks before a time that is later in every render. */
export function Recent({ beforeMs }: { beforeMs: number }): ReactNode {
  'use no memo';
  const range = { rank: { lt: beforeMs + tickCount++ } };
  const { rows, hasMore, loadMore } = usePagedQuery(tasks, { range, orderBy: ['rank', 'desc'], limit: 2 });
  return (
    <button type="button" onClick={loadMore}>
      {`${rows.map(({ id }) => id).join()}${hasMore ? ', more' : ''}`}
    </button>
  );
}

export function Visitor({ room, name }: { room: string; name?: string | undefined }): ReactNode {
  const others = usePresence<{ name: string }>(room, name === undefined ? undefined : { name });
  const text = `[${Array.from(others.values(), (other) => other.name).join()}]`;
  useLog(text);
  return text;
}

export function Visits(): ReactNode {
  const counter = useStore().counter('visits');
  const visits = useValue(counter);
  const space = useStatus((status) => status.space);
  return (
    <button type="button" id={space?.name} onClick={() => void counter.add(1)}>
      {`[${space?.name} ${space?.state} ${visits}]`}
    </button>
  );
}

export function Sync(): ReactNode {
  return useStatus((status) => status.sync);
}

export class Boundary extends Component<{ children: ReactNode }, { code?: unknown }> {
  override state: { code?: unknown } = {};
  static getDerivedStateFromError = ({ code }: { code: unknown }): object => ({ code });
  override render = (): ReactNode =>
    typeof this.state.code === 'string' ? `failed: ${this.state.code}` : this.props.children;
}
