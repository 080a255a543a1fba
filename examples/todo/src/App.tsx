import { useCollection, useField, useIsUnsent, useQueryIds, useRow, useStatus, useStore } from 'hearsay/react';
import { type FormEvent, memo, useCallback, useState } from 'react';
import { type Filter, FILTER_NAMES, FILTERS } from './filters.ts';
import { attachGestures } from './gestures.ts';
import { HOW_TO_MOVE } from './messages.ts';
import { todos } from './schema.ts';
import { Status } from './Status.tsx';
import { Undo } from './Undo.tsx';

export function App() {
  const [filter, setFilter] = useState<Filter>('All');
  return (
    <main>
      <header>
        <h1>To-do</h1>
        <Status />
      </header>
      <NewTodo />
      <nav aria-label="Filter">
        {FILTER_NAMES.map((name) => (
          <button key={name} aria-pressed={name === filter} onClick={() => setFilter(name)}>
            {name}
          </button>
        ))}
        <Undo />
      </nav>
      <List filter={filter} />
      <ClearDone />
    </main>
  );
}

function NewTodo() {
  const { insert } = useCollection(todos);
  function add(event: FormEvent<HTMLFormElement>) {
    event.preventDefault();
    const title = (new FormData(event.currentTarget).get('title') as string).trim();
    if (title !== '') void insert({ title });
    event.currentTarget.reset();
  }
  return (
    <form onSubmit={add}>
      <input name="title" aria-label="New to-do" placeholder="What needs doing?" autoComplete="off" />
      <button className="primary">Add</button>
    </form>
  );
}

/** Reads only the ids, so an edit renders its own row and not the list. */
function List({ filter }: { filter: Filter }) {
  const ids = useQueryIds(todos, { where: FILTERS[filter] });
  const isLoading = useStatus((status) => status.isLoading);
  const { move } = useCollection(todos);
  const gestures = useCallback((list: HTMLUListElement) => attachGestures(list, move), [move]);
  if (ids.length === 0) return <p className="empty">{isLoading ? 'Loading…' : 'Nothing here.'}</p>;
  return (
    <ul ref={gestures}>
      {ids.map((id) => (
        <Todo key={id} id={id} />
      ))}
    </ul>
  );
}

const Todo = memo(function Todo({ id }: { id: string }) {
  const list = useCollection(todos);
  const todo = useRow(todos, id);
  const title = useField(todos, id, 'title');
  const isUnsent = useIsUnsent(todos, id);
  if (todo === undefined) return null;
  return (
    <li className={todo.done ? 'done' : undefined} data-id={id}>
      <button className="handle" aria-label={`Move ${todo.title}`} title={HOW_TO_MOVE} />
      <label>
        <input
          type="checkbox"
          aria-label={`Done: ${todo.title}`}
          checked={todo.done}
          onChange={(event) => void list.update(id, { done: event.target.checked })}
        />
      </label>
      <div className="title" data-text={title.props.value}>
        <textarea aria-label="Title" rows={1} {...title.props} />
      </div>
      {isUnsent && <span className="unsent" role="img" aria-label="Not uploaded yet" title="Not uploaded yet" />}
      <button className="delete" aria-label={`Delete ${todo.title}`} onClick={() => void list.delete(id)}>
        ×
      </button>
      {title.issue && <p role="alert">{title.issue}</p>}
    </li>
  );
});

function ClearDone() {
  const store = useStore();
  const list = useCollection(todos);
  const ids = useQueryIds(todos, { where: { done: true } });
  if (ids.length === 0) return null;
  return (
    <button className="clear" onClick={() => void store.batch(() => ids.forEach((id) => void list.delete(id)))}>
      Clear {ids.length} done
    </button>
  );
}
