import { reloadApp } from 'hearsay/live';
import { useStore, useUpdateRequired } from 'hearsay/react';
import { useActionState } from 'react';
import { messageOf, NEW_VERSION } from './messages.ts';

/** Offers the reload when the server demands a higher `appVersion` (store.ts), or another tab has one. */
export function Update() {
  const store = useStore();
  const update = useUpdateRequired();
  const [problem, reload, isBusy] = useActionState(() => reloadApp(store).then(() => '', messageOf), '');
  if (update === undefined) return null;
  return (
    <form className="update" role="alert" action={reload}>
      <span>{problem || NEW_VERSION}</span>
      <button className="primary" disabled={isBusy}>
        Reload
      </button>
    </form>
  );
}
