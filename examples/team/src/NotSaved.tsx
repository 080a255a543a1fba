/** Hands back the work that the server did not take: a rule refused it, or the user was removed from the team. */
import { describeWithheld, refusedActions, type UnsavedRow, withheldWrites } from 'hearsay/accounts';
import { collection as rowsIn, type Definition } from 'hearsay/collections';
import { type FileInfo, filesOf } from 'hearsay/files';
import { SpaceProvider, useLive, useRow, useSpace, useStatus, useUnsavedSpaces, useValue } from 'hearsay/react';
import { lazy, Suspense, useEffect, useState } from 'react';
import { NOTE, TEAM_NAME, teamSchema, userSchema } from './schema.ts';
import { download, useAction, useNameOf } from './ui.tsx';

const SCHEMAS = [teamSchema, userSchema];
const COLLECTIONS = SCHEMAS.flatMap(({ collections }): Definition[] => Object.values(collections));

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
  const [unsentFiles, setUnsentFiles] = useState<FileInfo[]>([]);
  useEffect(() => void files.withheld().then(setUnsentFiles, console.warn), [files, uploads, isInTeam]);
  const { run, problem } = useAction();

  const removal = isInTeam ? 'You were out of the team when this was sent.' : 'You are no longer in the team.';
  const all = [...actions, { ...describeWithheld(writes, SCHEMAS), reason: removal }];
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

  const downloadButton = ({ key, name, file }: { key: string; name: string | undefined; file: string }) => (
    <button key={key} className="link" onClick={() => run(async () => download((await files.get(key, { file }))!))}>
      Download {name}
    </button>
  );

  return (
    <section className="card stack not-saved" aria-label="Not saved">
      <h2>Some changes {team && `in ${team}`} were not saved</h2>
      {items.map(({ reason, rows, documents, files, writes }, index) => (
        <div key={index} className="stack">
          <small>{reason}</small>
          {rows.map((row) => (
            <RowChange key={keyOf(row)} changes={changes.filter((each) => headOf(each) === row)} />
          ))}
          {files.map(({ key, kind, name, file }) =>
            file ? (
              downloadButton({ key, name, file })
            ) : (
              <p key={key}>{kind === 'delete' ? 'Deleting a file' : `Restoring the file “${name}”`}</p>
            ),
          )}
          {[...documents, ...writes].map(({ key }, at) =>
            key === NOTE ? (
              <Suspense key={at}>
                Your version of the note
                <NoteDraft space={space.name} />
              </Suspense>
            ) : (
              <p key={at}>A change to {key}</p>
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

/** Lists what the user has entered in a row of any collection. The collection's first field names the row. */
function RowChange({ changes: [{ collection, id, kind, values }, ...later] }: { changes: UnsavedRow[] }) {
  const definition = COLLECTIONS.find(({ name }) => name === collection)!;
  const [label] = Object.keys(definition.fields);
  const space = useSpace();
  const trashed = definition.trash && rowsIn(space, definition).trashed.get();
  const stored = (useRow(definition, id) ?? trashed?.find(({ row }) => row.id === id)?.row)?.[label];
  const nameOf = useNameOf();

  function textOf(value: unknown, isLabel = true): string {
    if (value === undefined || value === null || value === '') return 'none';
    if (typeof value === 'boolean') return value ? 'yes' : 'no';
    if (typeof value === 'string') return (!isLabel && nameOf(value)) || `“${value}”`;
    if (typeof value === 'number' || typeof value === 'bigint' || value instanceof Date) return value.toLocaleString();
    if (Array.isArray(value)) return value.map((each) => textOf(each, isLabel)).join(' ');
    const parts = Object.entries(value).map(([name, part]) => `${name} ${textOf(part, isLabel)}`);
    return parts.join(' ');
  }

  const noun = collection.replace(/s$/, '');
  const name = stored === undefined ? `a ${noun}` : `${noun} ${textOf(stored)}`;
  if (kind === 'delete') return <p>{`Deleting ${name}`}</p>;
  if (kind === 'purge') return <p>{`Deleting ${name} for good`}</p>;
  if (kind === 'restore') return <p>{`Restoring ${name}`}</p>;

  const isNew = kind === 'insert';
  // The app has filled in the defaults, the author and the references of a new row.
  const isEntered = ([field, value]: [string, unknown]) =>
    !isNew ||
    !(field === label || field === 'author' || isReference(definition, field) || value === '' || value === false);
  const fields = [...Object.entries(values).filter(isEntered), ...later.flatMap((row) => Object.entries(row.values))];
  const details = fields.map(([field, value]) => `${field}: ${textOf(value, field === label)}`);
  return (
    <p>
      {isNew ? `New ${noun} ${textOf(values[label])}` : `Change to ${name}`}
      {details.length > 0 && ` (${details.join(', ')})`}
    </p>
  );
}

const isReference = ({ fields }: Definition, name: string) => 'onDelete' in Object(fields[name]);
