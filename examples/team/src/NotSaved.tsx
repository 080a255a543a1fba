/** Lists as unsaved the work that the server did not take: a rule refused it, or the user was removed from the team. */
import { describeWithheld, refusedActions, type UnsavedFile, type UnsavedRow, withheldWrites } from 'hearsay/accounts';
import { type FileInfo, filesOf } from 'hearsay/files';
import { SpaceProvider, useLive, useSpace, useStatus, useUnsavedSpaces, useValue } from 'hearsay/react';
import { lazy, Suspense, useEffect, useState } from 'react';
import { RowNotSaved, SCHEMAS } from './RowNotSaved.tsx';
import { NOTE, TEAM_NAME } from './schema.ts';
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
  const [refused, withheld, files] = [refusedActions(space, SCHEMAS), withheldWrites(space), filesOf(space)];
  const [actions, writes] = [useLive(refused), useLive(withheld)];
  // A removed user's device no longer has the name.
  const team = useValue(space.register<string>(TEAM_NAME));
  const isInTeam = useStatus(({ local }) => local?.state === 'held');
  // The page keeps trying to upload a file, so it leaves this list if the user's right returns.
  const uploads = useLive(files.live(), (all) => all.filter(({ upload }) => upload !== null));
  const attached = useLive(files.live());
  const [unsentFiles, setUnsentFiles] = useState<FileInfo[]>([]);
  useEffect(() => void files.withheld().then(setUnsentFiles, console.warn), [files, uploads, isInTeam]);
  const { run, problem } = useAction();

  const removal = isInTeam ? 'You were out of the team when this was sent.' : 'You are no longer in the team.';
  const unsent = describeWithheld(writes, SCHEMAS);
  const all = [...actions, { ...unsent, reason: removal }];
  // If a new row is refused, so is every later change to it. They are shown with the row, under its reason.
  const changes = all.flatMap(({ rows }) => rows);
  const headOf = (row: UnsavedRow) =>
    changes.slice(0, changes.indexOf(row)).find((each) => keyOf(each) === keyOf(row) && each.kind === 'insert') ?? row;
  const items = all
    .map((item) => ({ ...item, rows: item.rows.filter((row) => headOf(row) === row) }))
    .filter(({ rows, documents, files, writes }) => rows.length + documents.length + files.length + writes.length > 0);

  const dismiss = () =>
    Promise.all([
      ...actions.map(({ id }) => refused.dismiss(id)),
      ...writes.map(({ id }) => withheld.dismiss(id)),
      ...unsentFiles.map(({ key }) => files.dismiss(key)),
    ]);

  /** Returns a function that dismisses a row's changes, unless other work would go with them. */
  function dismissalOf(head: UnsavedRow) {
    const isOwn = (row: UnsavedRow) => headOf(row) === head;
    const own = actions.filter(({ rows }) => rows.some(isOwn));
    const isAlone = own.every(
      ({ rows, documents, files, writes }) =>
        rows.every(isOwn) && documents.length + files.length + writes.length === 0,
    );
    const held = unsent.rows.some(isOwn) ? writes.filter(({ key }) => key === keyOf(head)) : [];
    // Until a withheld write is final, the server may have it.
    if (!isInTeam || !isAlone || !held.every(({ isFinal }) => isFinal)) return undefined;
    return () =>
      Promise.all([...own.map(({ id }) => refused.dismiss(id)), ...held.map(({ id }) => withheld.dismiss(id))]);
  }

  const captionOf = (reason: string, count: number) =>
    count === 1 || reason === removal
      ? reason
      : `These ${count} changes were refused together, because of at least one of them: ${reason}`;

  function describeFile({ key, kind, name = attached.find((file) => file.key === key)?.name }: UnsavedFile) {
    return `Your ${kind === 'delete' ? 'delete' : 'restore'} of ${name ? `the file “${name}”` : 'a file'} was not saved.`;
  }

  const downloadButton = ({ key, name, file }: { key: string; name: string | undefined; file: string }) => (
    <button key={key} className="link" onClick={() => run(async () => download((await files.get(key, { file }))!))}>
      Download {name}
    </button>
  );

  return (
    <section className="card stack not-saved" aria-label="Not saved">
      <h2>Not saved{team && ` in ${team}`}</h2>
      {items.map(({ reason, rows, documents, files, writes }, index) => (
        <div key={index} className="stack">
          {rows.length === 0 && <small>{reason}</small>}
          {rows.map((row, at) => (
            <RowNotSaved
              key={keyOf(row)}
              changes={changes.filter((each) => headOf(each) === row)}
              erased={actions.find(({ rows }) => rows.includes(row))?.erased}
              reason={reason}
              caption={at === 0 ? captionOf(reason, rows.length) : undefined}
              dismiss={dismissalOf(row)}
            />
          ))}
          {files.map(({ key, kind, name, file }) =>
            file ? downloadButton({ key, name, file }) : <p key={key}>{describeFile({ key, kind, name })}</p>,
          )}
          {[...documents, ...writes].map(({ key }, at) =>
            key === NOTE ? (
              <Suspense key={at}>
                Your version of the note
                <NoteDraft />
              </Suspense>
            ) : (
              <p key={at}>A change to the team's {key.split('/')[0]}</p>
            ),
          )}
        </div>
      ))}
      {unsentFiles.map(downloadButton)}
      {problem}
      <button onClick={() => run(dismiss)}>Dismiss</button>
    </section>
  );
}

const keyOf = ({ collection, id }: UnsavedRow) => `${collection}/${id}`;
