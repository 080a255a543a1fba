/** Hands back the work that the server did not take: a rule refused it, or the user was removed from the team. */
import { describeWithheld, refusedActions, type UnsavedRow, withheldWrites } from 'hearsay/accounts';
import { type FileInfo, filesOf } from 'hearsay/files';
import {
  SpaceProvider,
  useLive,
  useQuery,
  useRow,
  useSpace,
  useStatus,
  useUnsavedSpaces,
  useValue,
} from 'hearsay/react';
import { lazy, Suspense, useEffect, useState } from 'react';
import { members, tasks, TEAM_NAME } from './schema.ts';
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
  // A removed user's device no longer has the name.
  const team = useValue(space.register<string>(TEAM_NAME));
  const isInTeam = useStatus(({ local }) => local?.state === 'held');
  // The page keeps trying to upload a file, so it leaves this list if the user's right returns.
  const uploads = useLive(files.live(), (all) => all.filter(({ upload }) => upload !== null));
  const [unsentFiles, setUnsentFiles] = useState<FileInfo[]>([]);
  useEffect(() => void files.withheld().then(setUnsentFiles, console.warn), [files, uploads, isInTeam]);
  const { run, problem } = useAction();

  const removal = isInTeam ? 'You were out of the team when this was sent.' : 'You are no longer in the team.';
  const all = [...actions, { ...describeWithheld(writes, [tasks]), reason: removal }];
  // If a new task is refused, so is every later change to it. They are shown with the task, under its reason.
  const changes = all.flatMap(({ rows }) => rows);
  const headOf = (row: UnsavedRow) =>
    changes.slice(0, changes.indexOf(row)).find(({ id, kind }) => id === row.id && kind === 'insert') ?? row;
  const items = all
    .map((item) => ({ ...item, rows: item.rows.filter((row) => headOf(row) === row) }))
    .filter(({ rows, documents, writes }) => rows.length + documents.length + writes.length > 0);

  const dismiss = () =>
    Promise.all([
      ...actions.map(({ id }) => refused.dismiss(id)),
      ...writes.map(({ id }) => withheld.dismiss(id)),
      ...unsentFiles.map(({ key }) => files.dismiss(key)),
    ]);

  return (
    <section className="card stack not-saved" aria-label="Not saved">
      <h2>Some changes {team && `in ${team}`} were not saved</h2>
      {items.map(({ reason, rows, documents }, index) => (
        <div key={index} className="stack">
          <small>{reason}</small>
          {rows.map((row) => (
            <UnsavedTask key={row.id} changes={changes.filter((each) => headOf(each) === row)} />
          ))}
          {rows.length + documents.length === 0 && <p>A change to an attachment</p>}
          {documents.length > 0 && (
            <Suspense>
              Your version of the note
              <NoteDraft space={space.name} />
            </Suspense>
          )}
        </div>
      ))}
      {unsentFiles.map(({ key, name, file }) => (
        <button key={key} className="link" onClick={() => run(async () => download((await files.get(key, { file }))!))}>
          Download {name}
        </button>
      ))}
      {problem}
      <button onClick={() => run(dismiss)}>Dismiss</button>
    </section>
  );
}

/** Lists every field that the user has entered, whichever fields `tasks` has. */
function UnsavedTask({ changes: [{ id, kind, values }, ...later] }: { changes: UnsavedRow[] }) {
  const people = useQuery(members);
  const stored = useRow(tasks, id)?.title;
  const name = stored === undefined ? 'a task' : `“${stored}”`;
  if (kind === 'delete') return <p>{`Deleting ${name}`}</p>;

  function textOf(field: string, value: unknown) {
    if (value === undefined || value === '') return 'none';
    if (field === 'assignee') return people.find(({ user }) => user === value)?.name ?? 'somebody';
    if (typeof value === 'boolean') return value ? 'yes' : 'no';
    return typeof value === 'string' ? `“${value}”` : JSON.stringify(value);
  }

  const isNew = kind === 'insert';
  const isEntered = ([field, value]: [string, unknown]) =>
    !isNew || (field !== 'title' && field !== 'author' && value !== '' && value !== false);
  const fields = [...Object.entries(values).filter(isEntered), ...later.flatMap((row) => Object.entries(row.values))];
  return (
    <p>
      {isNew ? `New task ${textOf('title', values['title'])}` : `Change to ${name}`}
      {fields.length > 0 && ` (${fields.map(([field, value]) => `${field}: ${textOf(field, value)}`).join(', ')})`}
    </p>
  );
}
