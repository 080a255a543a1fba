/** Says in one sentence which change to a row of any collection was not saved, and offers to make it again. */
import { type ErasedRows, explainRow, type NamedRow, saveAgain, type UnsavedRow } from 'hearsay/accounts';
import { collection, type Definition } from 'hearsay/collections';
import { useLive, useQuery, useSpace } from 'hearsay/react';
import { comments, teamSchema, userSchema } from './schema.ts';
import { counted, useAction, useNameOf, useSession } from './ui.tsx';

export const SCHEMAS = [teamSchema, userSchema];
const COLLECTIONS = SCHEMAS.flatMap(({ collections }): Definition[] => Object.values(collections));
const definitionOf = (collection: string) => COLLECTIONS.find(({ name }) => name === collection)!;

/** The fields that hold a user's id. */
const USER_FIELDS = ['author', 'assignee'];
/** The references that may be empty. */
const OPTIONAL_FIELDS = ['project'];
const WORK = {
  update: 'change to',
  move: 'move of',
  delete: 'delete of',
  purge: 'permanent delete of',
  restore: 'restore of',
};
const ABSENCE = {
  shown: 'was missing at the time',
  hidden: 'was deleted',
  deleted: 'was deleted',
  unsaved: 'was not saved',
};

const nounOf = (collection: string) => collection.replace(/s$/, '');
const nameOf = ({ title, collection }: NamedRow) => (title === undefined ? `a ${nounOf(collection)}` : `“${title}”`);

const commentsIn = ({ rows }: ErasedRows) => rows.filter((row) => row.collection === comments.name);

function describeCopy(copy: ErasedRows) {
  if (copy.rows.length === 0) return 'It was erased with its old project, and this device has no copy.';
  const contents = `${counted(commentsIn(copy).length, 'comment')} and ${counted(copy.files.length, 'file')}`;
  return `It was erased with its old project. This device has ${copy.isComplete ? 'a' : 'an incomplete'} copy with ${contents}, until you dismiss this.`;
}

interface Props {
  /** A change, and the later ones that were refused with it. */
  changes: UnsavedRow[];
  /** The device's copy of a task that was purged with the project that the user had moved it out of. */
  erased?: ErasedRows;
  reason: string;
  /** The reason in words. It is left out if a missing row is the cause. */
  caption: string | undefined;
  /** Undefined if the changes cannot be made again by themselves. */
  dismiss: (() => Promise<unknown>) | undefined;
}

export function RowNotSaved({ changes, erased: copy, reason, caption, dismiss }: Props) {
  const space = useSpace();
  const { user } = useSession();
  const [first, ...later] = changes;
  const { kind } = first;
  const definition = definitionOf(first.collection);
  // A new row is shown with its latest references.
  const isReference = (field: string) => 'onDelete' in Object(definition.fields[field]);
  const edits = later.flatMap(({ values }) => Object.entries(values));
  const values = { ...first.values, ...Object.fromEntries(edits.filter(([field]) => isReference(field))) };
  const { row, references, cause, canSaveAgain } = useLive(explainRow(space, SCHEMAS, { ...first, values }, reason));
  // Somebody else may have brought the task back.
  const erased = row.state === 'deleted' || row.state === 'unsaved' ? copy : undefined;
  const userNameOf = useNameOf();
  const { run, isBusy, problem } = useAction();

  function textOf(field: string, value: unknown): string {
    if (value === undefined || value === null || value === '') return 'none';
    if (field in references) return nameOf(references[field]);
    if (USER_FIELDS.includes(field)) return userNameOf(value) ?? 'a former member';
    if (typeof value === 'boolean') return value ? 'yes' : 'no';
    if (typeof value === 'string') return `“${value}”`;
    if (typeof value === 'number' || typeof value === 'bigint' || value instanceof Date) return value.toLocaleString();
    if (Array.isArray(value)) return value.map((each) => textOf(field, each)).join(' ');
    const parts = Object.entries(value).map(([name, part]) => `${name} ${textOf(field, part)}`);
    return parts.join(' ');
  }

  // The app has filled in the defaults and the author of a new row. The sentence names its title and the cause.
  const isEntered = ([field, value]: [string, unknown]) =>
    kind !== 'insert' || !(field === definition.title || field === 'author' || value === '' || value === false);
  const details = [...Object.entries(values).filter(isEntered), ...edits.filter(([field]) => !isReference(field))]
    .filter(([field]) => cause === undefined || references[field]?.id !== cause.id)
    .map(([field, value]) => `${field}: ${textOf(field, value)}`);

  const isMove = kind === 'update' && Object.keys(values).length === 1 && Object.keys(references).length === 1;
  const work =
    kind === 'insert' && erased
      ? `attempt to bring back ${nameOf(row)}`
      : kind === 'insert'
        ? `new ${nounOf(row.collection)}${row.title === undefined ? '' : ` ${nameOf(row)}`}`
        : `${WORK[isMove ? 'move' : kind]} ${nameOf(row)}`;
  const subject =
    cause?.id === row.id ? 'it' : cause?.title === undefined ? `its ${nounOf(cause?.collection ?? '')}` : nameOf(cause);
  const isRestored = kind === 'purge' && row.state === 'shown';
  const because = cause
    ? `, because ${subject} ${ABSENCE[cause.state]}`
    : isRestored
      ? ', because it was restored'
      : '';

  const gone = Object.entries(references).filter(([, { state }]) => state !== 'shown');
  /** The rules let a user write only under their own name, so the comments of others return as quotes. */
  const bringBack = (copy: ErasedRows, chosen: UnsavedRow['values']) =>
    space.batch((batch) => {
      void saveAgain(space, SCHEMAS, { ...first, values }, { ...chosen, author: user });
      for (const { id, values } of commentsIn(copy).filter(({ values }) => values['author'] !== user)) {
        const text = `${userNameOf(values['author']) ?? 'A former member'}: ${values['text'] as string}`;
        void collection(batch, comments).update(id, { author: user, text });
      }
    });

  async function save(form: FormData) {
    const chosen = Object.fromEntries(Array.from(form, ([field, id]) => [field, id || undefined]));
    await (erased ? bringBack(erased, chosen) : saveAgain(space, SCHEMAS, { ...first, values }, chosen));
    for (const change of later) {
      const others = Object.entries(change.values).filter(([field]) => !isReference(field));
      await saveAgain(space, SCHEMAS, { ...change, values: Object.fromEntries(others) });
    }
    await dismiss?.();
  }

  return (
    <>
      {caption && cause === undefined && <small>{caption}</small>}
      <p>{`Your ${work}${details.length > 0 ? ` (${details.join(', ')})` : ''} was not saved${because}.`}</p>
      {erased && <small>{describeCopy(erased)}</small>}
      {canSaveAgain && !isRestored && dismiss && later.every((change) => change.kind === 'update') && (
        <form
          className="row"
          onSubmit={(event) => {
            event.preventDefault();
            const form = new FormData(event.currentTarget);
            run(() => save(form));
          }}
        >
          {gone.map(([field, { collection }]) => (
            <Choice
              key={field}
              field={field}
              definition={definitionOf(collection)}
              isOptional={OPTIONAL_FIELDS.includes(field)}
            />
          ))}
          <button disabled={isBusy}>{gone.length > 0 ? 'Save there' : erased ? 'Bring it back' : 'Try again'}</button>
        </form>
      )}
      {problem}
    </>
  );
}

/** Picks a row in place of one that is gone. */
function Choice({ field, definition, isOptional }: { field: string; definition: Definition; isOptional: boolean }) {
  const rows = useQuery(definition);
  const noun = nounOf(definition.name);
  return (
    <select name={field} aria-label={`Another ${noun}`} required={!isOptional}>
      <option value="">{`${isOptional ? 'No' : 'Another'} ${noun}`}</option>
      {rows.map((row, at) => (
        <option key={row.id} value={row.id}>
          {definition.title === undefined ? `${noun} ${at + 1}` : String(row[definition.title])}
        </option>
      ))}
    </select>
  );
}
