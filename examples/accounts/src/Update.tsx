import { reloadApp } from 'hearsay/live';
import { useStore, useUpdateRequired } from 'hearsay/react';
import { useActionState } from 'react';

/** Offers the reload when the server demands a higher `appVersion` (main.tsx), or another tab has one. */
export function Update() {
  const store = useStore();
  const update = useUpdateRequired();
  const [problem, reload, isBusy] = useActionState(
    () =>
      reloadApp(store).then(
        () => '',
        (error: Error) => error.message,
      ),
    '',
  );
  if (update === undefined) return null;
  return (
    <form className="update" role="alert" action={reload}>
      <span>{problem || 'This app has a new version. Your changes are kept.'}</span>
      <button className="primary" disabled={isBusy}>
        Reload
      </button>
    </form>
  );
}
