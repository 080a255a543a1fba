/** The page of app.ts in React. */
import { Component, type ReactNode, StrictMode } from 'react';
import { createRoot } from 'react-dom/client';
import * as hooks from '../../../src/app/react/index.ts';
import { install, type State } from './app.ts';
import { Form } from './react-form.tsx';
import { tasks, titlesOf } from './tasks.ts';

function List(state: State): ReactNode {
  const rows = hooks.useQuery(tasks, { where: { done: state.done }, serverRows: state.serverRows });
  return (
    <>
      <p id="titles">{titlesOf(rows)}</p>
      {hooks.useIsOpen() && <Details {...state} />}
    </>
  );
}

function Details({ id, floor }: State): ReactNode {
  const { insert } = hooks.useCollection(tasks);
  const title = hooks.useField(tasks, id, 'title');
  const texts = {
    space: hooks.useSpace().name,
    ids: hooks.useQueryIds(tasks).join(),
    above: hooks.useCount(tasks, { where: (row) => row.amount > floor }),
    sum: hooks.useSum(tasks, 'amount'),
    row: hooks.useRow(tasks, id)?.title ?? 'none',
    unsent: hooks.useIsUnsent(tasks, id),
    loading: hooks.useStatus().isLoading,
    state: hooks.useCatchUp().state,
    saved: hooks.useIsSaved(),
    update: hooks.useUpdateRequired()?.reason ?? 'none',
    issue: title.issue ?? '',
  };
  return (
    <>
      {Object.entries(texts).map(([name, text]) => (
        <p key={name} id={name}>
          {String(text)}
        </p>
      ))}
      <input id="title" {...title.props} />
      <input id="amount" type="number" {...hooks.useField(tasks, id, 'amount').props} />
      <input id="done" type="checkbox" {...hooks.useField(tasks, id, 'done').props} />
      <select id="size" {...hooks.useField(tasks, id, 'size').props}>
        <option>large</option>
        <option>small</option>
      </select>
      <button id="add" onClick={() => void insert({ id: 'new', title: 'New' })} />
      <button id="reset" onClick={title.reset} />
    </>
  );
}

class Boundary extends Component<{ children: ReactNode }, { error?: Error }> {
  override state: { error?: Error } = {};
  static getDerivedStateFromError = (error: Error) => ({ error });
  override render = (): ReactNode =>
    this.state.error ? <p id="error">{this.state.error.message}</p> : this.props.children;
}

install((target, state, openStore) => {
  const root = createRoot(target, { onCaughtError() {} });
  const set = (changes: Partial<State>): void => {
    state = { ...state, ...changes };
    const rendersEarly = state.serverRows !== undefined;
    root.render(
      <StrictMode>
        <Boundary>
          <hooks.StoreProvider
            key={state.visit}
            store={() => openStore()}
            notice={state.notice}
            rendersEarly={rendersEarly}
          >
            <hooks.SpaceProvider name={state.space} rendersEarly={rendersEarly}>
              {state.isForm ? <Form /> : <List {...state} />}
            </hooks.SpaceProvider>
          </hooks.StoreProvider>
        </Boundary>
      </StrictMode>,
    );
  };
  set({});
  return { set, unmount: () => root.unmount() };
});
