/** The comments on one task, oldest first. */
import { useCollection, useQuery, useSpace } from 'hearsay/react';
import { keepDraft, useDrafts } from './drafts.ts';
import { canManage, comments, type Member } from './schema.ts';
import { Avatar, TextForm, useAction, useNameOf, useTitles } from './ui.tsx';

export function Comments({ task, me }: { task: string; me: Member }) {
  const rows = useCollection(comments);
  const all = useQuery(comments, { where: { task } });
  const nameOf = useNameOf();
  const space = useSpace().name!;
  const typed = useDrafts().find((draft) => draft.task === task)?.text ?? '';
  return (
    <section className="stack comments" aria-label="Comments">
      {all.map(({ id, text, author }) => (
        <div key={id} className="row">
          <Avatar id={author} name={nameOf(author) ?? '?'} />
          <p className="grow">
            <small>{nameOf(author) ?? 'Former member'}</small>
            {text}
          </p>
          {(author === me.user || canManage(me.role)) && (
            <button className="quiet" aria-label={`Delete comment: ${text}`} onClick={() => void rows.delete(id)}>
              ×
            </button>
          )}
        </div>
      ))}
      <TextForm
        label="New comment"
        button="Comment"
        maxLength={2_000}
        state={[typed, (text) => keepDraft({ space, task, text })]}
        submit={(text) => rows.insert({ task, text, author: me.user })}
      />
    </section>
  );
}

/** The drafts whose task is gone. If it is restored, its draft returns to the input. */
export function useUnsentComments() {
  const drafts = useDrafts();
  const { titles, isLoading } = useTitles(drafts);
  return isLoading ? [] : drafts.filter(({ task }) => !titles.has(task));
}

export function UnsentComments() {
  const { run, problem } = useAction();
  return useUnsentComments().map((draft) => (
    <section key={draft.task} className="card stack not-saved" aria-label="Unsent comment" role="alert">
      <small>You were writing this comment when its task was deleted, or you left its team.</small>
      <p>{draft.text}</p>
      <div className="row">
        <button onClick={() => run(() => navigator.clipboard.writeText(draft.text))}>Copy</button>
        <button className="quiet danger" onClick={() => keepDraft({ ...draft, text: '' })}>
          Discard
        </button>
      </div>
      {problem}
    </section>
  ));
}
