import { type RefusedAction, refusedActions } from 'hearsay/accounts';
import { useCollection, useLive, useStore } from 'hearsay/react';
import { useActionState } from 'react';
import { describeUnsaved, messageOf } from './messages.ts';
import { todos } from './schema.ts';

/** Shows a change to a to-do that another device has deleted meanwhile. A restore brings back both. */
export function NotSaved() {
  const unsaved = refusedActions(useStore(), [todos]);
  return useLive(unsaved).map((action) => (
    <Item key={action.id} action={action} dismiss={() => void unsaved.dismiss(action.id)} />
  ));
}

function Item({ action, dismiss }: { action: RefusedAction; dismiss: () => void }) {
  const list = useCollection(todos);
  const restoreRows = async () => {
    for (const { id } of action.rows) await list.restore(id);
  };
  const [problem, restore] = useActionState(() => restoreRows().then(() => '', messageOf), '');
  return (
    <form className="not-saved" role="alert" action={restore}>
      <span>{`${describeUnsaved(action)} ${problem}`}</span>
      <button className="primary">Restore</button>
      <button type="button" onClick={dismiss}>
        Dismiss
      </button>
    </form>
  );
}
