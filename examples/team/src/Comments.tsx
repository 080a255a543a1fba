/** The comments on one task, oldest first. */
import { useCollection, useQuery } from 'hearsay/react';
import { canManage, comments, type Member } from './schema.ts';
import { Avatar, TextForm, useNameOf } from './ui.tsx';

export function Comments({ task, me }: { task: string; me: Member }) {
  const rows = useCollection(comments);
  const all = useQuery(comments, { where: { task } });
  const nameOf = useNameOf();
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
        submit={(text) => rows.insert({ task, text, author: me.user })}
      />
    </section>
  );
}
