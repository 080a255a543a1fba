/** A team's tasks. The controls follow the user's role, but only server/rules.ts enforces it. */
import { childCount, has, parent } from 'hearsay/collections';
import { type FileInfo, filesOf } from 'hearsay/files';
import type { UndoHistory } from 'hearsay/live';
import { useCollection, useField, useIsUnsent, useLive, useQuery, useSearchInput, useSpace } from 'hearsay/react';
import { memo, useState } from 'react';
import { Attachments } from './Attachments.tsx';
import { Comments } from './Comments.tsx';
import { ProjectChoice } from './Projects.tsx';
import {
  canDelete,
  canEdit,
  comments,
  filesPrefix,
  type Member,
  projects,
  type Task,
  taskOfFile,
  tasks,
} from './schema.ts';
import { counted, Problem, TextForm, useAction } from './ui.tsx';

interface Props {
  me: Member;
  people: readonly Member[];
  history: UndoHistory;
}

export function Tasks({ me, people, history }: Props) {
  const rows = useCollection(tasks);
  const [tag, setTag] = useState('');
  const [chosen, setChosen] = useState('');
  // Somebody may delete the chosen project.
  const project = useQuery(projects).find(({ id }) => id === chosen)?.id;
  const where = { ...(tag !== '' && { tags: has(tag) }), ...(project !== undefined && { project }) };
  const { search, setSearch, props: searchProps } = useSearchInput(tasks, { where });
  const shown = useQuery(tasks, {
    search,
    isRanked: true,
    where,
    include: { commentCount: childCount(comments), inProject: parent(projects) },
  });
  const isFiltered = search.trim() !== '' || tag !== '' || project !== undefined;
  const [canUndo, canRedo] = [useLive(history.canUndo), useLive(history.canRedo)];
  const { run, problem } = useAction();

  function add(title: string) {
    // A filter could hide the new task.
    setSearch('');
    setTag('');
    return rows.insert({ title, author: me.user, project });
  }

  return (
    <>
      {canEdit(me.role) && <TextForm label="New task" button="Add" maxLength={200} submit={add} />}
      <div className="row filters">
        <input type="search" aria-label="Search" placeholder="Search" maxLength={200} {...searchProps} />
        <ProjectChoice label="Show project" none="All projects" value={project ?? ''} choose={setChosen} />
        {tag !== '' && (
          <button className="tag" aria-label={`Stop filtering by ${tag}`} onClick={() => setTag('')}>
            {tag} ×
          </button>
        )}
        <small className="grow">{`${shown.filter(({ done }) => done).length} of ${shown.length} done`}</small>
        <button className="quiet" data-repeats disabled={!canUndo} onClick={() => run(() => history.undo())}>
          Undo
        </button>
        <button className="quiet" data-repeats disabled={!canRedo} onClick={() => run(() => history.redo())}>
          Redo
        </button>
      </div>
      {problem}
      <ul className="card list" aria-label="Tasks">
        {shown.map((task) => (
          <TaskItem key={task.id} task={task} me={me} people={people} filterBy={setTag} />
        ))}
      </ul>
      {shown.length === 0 && <p className="empty">{isFiltered ? 'No task matches.' : 'No tasks yet.'}</p>}
    </>
  );
}

interface ListedTask extends Task {
  commentCount: number;
  inProject: { name: string } | undefined;
}

interface ItemProps extends Pick<Props, 'me' | 'people'> {
  task: ListedTask;
  filterBy: (tag: string) => void;
}

/** A task keeps its identity until it changes, so a change renders only its own item. */
const TaskItem = memo(function TaskItem({ task, me, people, filterBy }: ItemProps) {
  const { id, title, done, assignee, tags, commentCount, inProject } = task;
  const files = useLive(filesOf(useSpace()).live('tasks/'), (all) => all.filter(({ key }) => taskOfFile(key) === id));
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
          {inProject && <small>{inProject.name}</small>}
          {commentCount > 0 && <small>{counted(commentCount, 'comment')}</small>}
          {files.length > 0 && <small>{counted(files.length, 'file')}</small>}
        </button>
        <UnsentMark id={id} />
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
      <div className="tags">
        {tags.map((tag) => (
          <span key={tag} className="tag">
            <button aria-label={`Filter by ${tag}`} onClick={() => filterBy(tag)}>
              {tag}
            </button>
            {isOpen && mayEdit && (
              <button
                aria-label={`Remove tag ${tag}`}
                onClick={() => void rows.update(id, { tags: { remove: [tag] } })}
              >
                ×
              </button>
            )}
          </span>
        ))}
      </div>
      {isOpen && <Details task={task} me={me} attached={files} />}
    </li>
  );
});

/** Shows while the server lacks a change of the task, or one of its files. */
function UnsentMark({ id }: { id: string }) {
  const isUnsent = useIsUnsent(tasks, id);
  return isUnsent && <span className="unsent" role="img" aria-label="Not uploaded yet" title="Not uploaded yet" />;
}

function Details({
  task: { id, author, project = '' },
  me,
  attached,
}: {
  task: Task;
  me: Member;
  attached: readonly FileInfo[];
}) {
  const files = filesOf(useSpace());
  const rows = useCollection(tasks);
  const title = useField(tasks, id, 'title');
  const { run, problem } = useAction();
  const [attaching, setAttaching] = useState(0);
  const mayEdit = canEdit(me.role);

  const move = (to: string) => run(() => rows.update(id, { project: to || undefined }));
  const addTag = (tag: string) => rows.update(id, { tags: { add: [tag.toLowerCase()] } });

  async function attach(input: HTMLInputElement) {
    const chosen = Array.from(input.files ?? []);
    input.value = '';
    setAttaching((count) => count + chosen.length);
    const stored = chosen.map((file) => files.put(filesPrefix(id) + crypto.randomUUID(), file));
    await Promise.all(stored.map((each) => each.finally(() => setAttaching((count) => count - 1))));
  }

  // This moves the task to the trash (Trash.tsx). Its comments and files stay, and are hidden with it.
  const remove = () => rows.delete(id);

  return (
    <div className="details">
      {mayEdit && <input aria-label="Title" {...title.props} />}
      <Problem>{title.issue}</Problem>
      {mayEdit && <ProjectChoice label="Move to project" none="No project" value={project} choose={move} />}
      {mayEdit && <TextForm label="New tag" button="Add tag" maxLength={30} submit={addTag} />}
      <Attachments attached={attached} mayEdit={mayEdit} />
      {attaching > 0 && <small>{`Attaching ${counted(attaching, 'file')}… Keep this page open.`}</small>}
      {problem}
      {mayEdit && (
        <div className="row spread">
          <label className="button">
            Attach a file
            <input type="file" multiple onChange={({ target }) => run(() => attach(target))} />
          </label>
          {canDelete(me.role, author === me.user) && (
            <button className="quiet danger" onClick={() => run(remove)}>
              Delete task
            </button>
          )}
        </div>
      )}
      <Comments task={id} me={me} />
    </div>
  );
}
