/** A team's tasks. The controls follow the user's role, but only server/rules.ts enforces it. */
import { type FileInfo, filesOf } from 'hearsay/files';
import type { UndoHistory } from 'hearsay/live';
import { useCollection, useField, useLive, useQuery, useSpace } from 'hearsay/react';
import { useState } from 'react';
import { Attachments } from './Attachments.tsx';
import { canEdit, canManage, filesPrefix, type Member, type Task, taskOfFile, tasks } from './schema.ts';
import { Problem, TextForm, useAction } from './ui.tsx';

interface Props {
  me: Member;
  people: readonly Member[];
  history: UndoHistory;
}

export function Tasks({ me, people, history }: Props) {
  const rows = useCollection(tasks);
  const all = useQuery(tasks);
  const files = useLive(filesOf(useSpace()).live('tasks/'));
  // Somebody may attach a file while its task is being deleted.
  const ids = new Set(all.map(({ id }) => id));
  const orphans = files.filter(({ key, upload }) => upload === null && !ids.has(taskOfFile(key)));
  const [canUndo, canRedo] = [useLive(history.canUndo), useLive(history.canRedo)];
  const { run, problem } = useAction();
  return (
    <>
      {canEdit(me.role) && (
        <TextForm
          label="New task"
          button="Add"
          maxLength={200}
          submit={(title) => rows.insert({ title, author: me.user })}
        />
      )}
      <div className="row">
        <small className="grow">{`${all.filter(({ done }) => done).length} of ${all.length} done`}</small>
        <button className="quiet" disabled={!canUndo} onClick={() => run(() => history.undo())}>
          Undo
        </button>
        <button className="quiet" disabled={!canRedo} onClick={() => run(() => history.redo())}>
          Redo
        </button>
      </div>
      {problem}
      <ul className="card list" aria-label="Tasks">
        {all.map((task) => (
          <TaskItem
            key={task.id}
            task={task}
            me={me}
            people={people}
            files={files.filter(({ key }) => taskOfFile(key) === task.id)}
          />
        ))}
      </ul>
      {all.length === 0 && <p className="empty">No tasks yet.</p>}
      {orphans.length > 0 && (
        <section className="card stack" aria-label="Files of deleted tasks">
          <h2>Files of deleted tasks</h2>
          <Attachments attached={orphans} mayEdit={canEdit(me.role)} />
        </section>
      )}
    </>
  );
}

interface TaskProps {
  task: Task;
  me: Member;
  files: readonly FileInfo[];
}

function TaskItem({ task, me, people, files }: TaskProps & Pick<Props, 'people'>) {
  const { id, title, done, assignee } = task;
  const rows = useCollection(tasks);
  const [isOpen, setOpen] = useState(false);
  const mayEdit = canEdit(me.role);
  const isFormer = assignee !== '' && !people.some(({ user }) => user === assignee);
  return (
    <li className={done ? 'task done' : 'task'}>
      <div className="row">
        <input
          type="checkbox"
          aria-label={`Done: ${title}`}
          checked={done}
          disabled={!mayEdit && assignee !== me.user}
          onChange={() => void rows.update(id, { done: !done })}
        />
        <button
          className="title grow"
          aria-label={`Open: ${title}`}
          aria-expanded={isOpen}
          onClick={() => setOpen(!isOpen)}
        >
          <span>{title}</span>
          {files.length > 0 && <small>{files.length === 1 ? '1 file' : `${files.length} files`}</small>}
        </button>
        <select
          aria-label={`Assignee: ${title}`}
          value={assignee}
          disabled={!mayEdit}
          onChange={(event) => void rows.update(id, { assignee: event.target.value })}
        >
          <option value="">Nobody</option>
          {isFormer && <option value={assignee}>Former member</option>}
          {people.map(({ user, name }) => (
            <option key={user} value={user}>
              {name}
            </option>
          ))}
        </select>
      </div>
      {isOpen && <Details task={task} me={me} files={files} />}
    </li>
  );
}

function Details({ task: { id, author }, me, files: attached }: TaskProps) {
  const space = useSpace();
  const files = filesOf(space);
  const rows = useCollection(tasks);
  const title = useField(tasks, id, 'title');
  const { run, problem } = useAction();
  const mayEdit = canEdit(me.role);

  async function attach(input: HTMLInputElement) {
    const chosen = Array.from(input.files ?? []);
    input.value = '';
    await Promise.all(chosen.map((file) => files.put(filesPrefix(id) + crypto.randomUUID(), file)));
  }

  async function remove() {
    // A file has no key until it is uploaded.
    await Promise.all(attached.filter(({ upload }) => upload !== null).map(({ key }) => files.delete(key)));
    // One batch is one step of undo, which brings the files back too.
    await space.batch(() => {
      void rows.delete(id);
      for (const key of Array.from(space.keys(filesPrefix(id)))) void space.delete(key);
    });
  }

  return (
    <div className="details">
      {mayEdit && <input aria-label="Title" {...title.props} />}
      <Problem>{title.issue}</Problem>
      <Attachments attached={attached} mayEdit={mayEdit} />
      {problem}
      {!mayEdit && attached.length === 0 && <small>No files.</small>}
      {mayEdit && (
        <div className="row spread">
          <label className="button">
            Attach a file
            <input type="file" multiple onChange={({ target }) => run(() => attach(target))} />
          </label>
          {(canManage(me.role) || author === me.user) && (
            <button className="quiet danger" onClick={() => run(remove)}>
              Delete task
            </button>
          )}
        </div>
      )}
    </div>
  );
}
