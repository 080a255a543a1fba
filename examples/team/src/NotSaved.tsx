/** Hands back the work that the server did not take: a rule refused it, or the user was removed from the team. */
import { describeWithheld, refusedActions, type UnsavedRow, withheldWrites } from 'hearsay/accounts';
import { type FileInfo, filesOf } from 'hearsay/files';
import { SpaceProvider, useLive, useRow, useSpace, useStatus, useUnsavedSpaces } from 'hearsay/react';
import { lazy, Suspense, useEffect, useState } from 'react';
import { type Task, tasks } from './schema.ts';
import { download, useAction } from './ui.tsx';

const NoteDraft = lazy(async () => ({ default: (await import('./Note.tsx')).NoteDraft }));

export const NotSaved = () =>
  useUnsavedSpaces().map((name) => (
    <SpaceProvider key={name} name={name}>
      <NotSavedInSpace />
    </SpaceProvider>
  ));

function NotSavedInSpace() {
  const space = useSpace();
  const [refused, withheld, files] = [refusedActions(space, [tasks]), withheldWrites(space), filesOf(space)];
  const [actions, writes] = [useLive(refused), useLive(withheld)];
  const withheldCount = useStatus(({ local }) => local?.withheld);
  const [unsentFiles, setUnsentFiles] = useState<FileInfo[]>([]);
  useEffect(() => void files.withheld().then(setUnsentFiles, console.warn), [files, withheldCount]);
  const { run, problem } = useAction();
  const lost = { ...describeWithheld(writes, [tasks]), reason: 'You are no longer in the team.' };
  const items = writes.length > 0 ? [...actions, lost] : actions;

  const dismiss = () =>
    Promise.all([
      ...actions.map(({ id }) => refused.dismiss(id)),
      ...writes.map(({ id }) => withheld.dismiss(id)),
      ...unsentFiles.map(({ key }) => files.dismiss(key)),
    ]);

  return (
    <section className="card stack not-saved" aria-label="Not saved">
      <h2>Some changes were not saved</h2>
      {items.map(({ reason, rows, documents, writes }, index) => (
        <div key={index} className="stack">
          <small>{reason}</small>
          {rows.map((row) => (
            <UnsavedTask key={row.id} {...row} />
          ))}
          {rows.length + documents.length === 0 && writes.length > 0 && <p>A change to an attachment</p>}
          {documents.length > 0 && (
            <Suspense>
              Your version of the note
              <NoteDraft space={space.name} />
            </Suspense>
          )}
        </div>
      ))}
      {unsentFiles.map(({ key, name }) => (
        <button key={key} className="link" onClick={() => run(async () => download((await files.get(key))!))}>
          Download {name}
        </button>
      ))}
      {problem}
      <button onClick={() => run(dismiss)}>Dismiss</button>
    </section>
  );
}

function UnsavedTask({ id, kind, values }: UnsavedRow) {
  const { title, done, assignee } = values as Partial<Task>;
  const stored = useRow(tasks, id)?.title;
  const name = stored === undefined ? 'a task' : `“${stored}”`;
  if (kind === 'insert') return <p>{`New task “${title}”`}</p>;
  if (kind === 'delete') return <p>{`Deleting ${name}`}</p>;
  const changes = [
    title !== undefined && `title “${title}”`,
    done !== undefined && (done ? 'done' : 'not done'),
    assignee !== undefined && 'another assignee',
  ];
  return <p>{`Change to ${name}: ${changes.filter(Boolean).join(', ')}`}</p>;
}
