/** A list of a team's files, to download and delete. */
import { type FileInfo, filesOf } from 'hearsay/files';
import { useSpace } from 'hearsay/react';
import { download, useAction, useIsConnected } from './ui.tsx';

export function Attachments({ attached, mayEdit }: { attached: readonly FileInfo[]; mayEdit: boolean }) {
  const files = filesOf(useSpace());
  const isConnected = useIsConnected();
  const { run, problem } = useAction();

  async function save(key: string) {
    if (!isConnected && !(await files.isCached(key)))
      throw new Error('This file is not on this device. Downloading it needs a connection.');
    const file = await files.get(key).catch((error: unknown) => {
      console.warn(error);
      throw new Error('The file could not be downloaded. Try again in a moment.');
    });
    if (file !== undefined) download(file);
  }

  return (
    <>
      {attached.map(({ key, name, size, upload }) => (
        <div key={key} className="row">
          <button className="link grow" onClick={() => run(() => save(key))}>
            {name}
          </button>
          <small>{upload ? 'Not uploaded yet' : `${Math.ceil(size / 1000).toLocaleString()} kB`}</small>
          {mayEdit && (
            <button className="quiet" aria-label={`Delete ${name}`} onClick={() => run(() => files.delete(key))}>
              ×
            </button>
          )}
        </div>
      ))}
      {problem}
    </>
  );
}
