/** Gives a user who has signed in by link a link for another device. */
import { useState } from 'react';
import { call } from './api.ts';
import { CopyLink, useAction, useSession } from './ui.tsx';

export function AddDevice() {
  const { name } = useSession();
  const [link, setLink] = useState('');
  const { run, isBusy, problem } = useAction();
  const create = async () =>
    setLink(`${location.origin}/#/sign-in/${await call('deviceToken', {})}/${encodeURIComponent(name)}`);
  return (
    <>
      <h1>Add a device</h1>
      <section className="card stack">
        <small>Open the link on your other device within ten minutes. It works once, for whoever has it.</small>
        <div className="row">
          <button className="primary" disabled={isBusy} onClick={() => run(create)}>
            Create link
          </button>
        </div>
        {link !== '' && <CopyLink label="Sign-in link" link={link} />}
        {problem}
      </section>
    </>
  );
}
