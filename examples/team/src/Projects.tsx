/** A team's projects. A task is in one of them, or in none. */
import { childCount } from 'hearsay/collections';
import { useCollection, useQuery } from 'hearsay/react';
import { canManage, type Member, projects, tasks } from './schema.ts';
import { counted, TextForm, useAction } from './ui.tsx';

export function Projects({ me }: { me: Member }) {
  const rows = useCollection(projects);
  const all = useQuery(projects, { orderBy: 'name', include: { taskCount: childCount(tasks) } });
  const { run, problem } = useAction();
  const isAdmin = canManage(me.role);
  return (
    <>
      {isAdmin && <TextForm label="New project" button="Add" maxLength={60} submit={(name) => rows.insert({ name })} />}
      {problem}
      <ul className="card list" aria-label="Projects">
        {all.map(({ id, name, taskCount }) => (
          <li key={id} className="row">
            <span className="grow">{name}</span>
            <small>{counted(taskCount, 'task')}</small>
            {/* This moves the project to the trash (Trash.tsx). Its tasks are hidden with it. */}
            {isAdmin && (
              <button className="quiet danger" aria-label={`Delete ${name}`} onClick={() => run(() => rows.delete(id))}>
                Delete
              </button>
            )}
          </li>
        ))}
      </ul>
      {all.length === 0 && <p className="empty">No projects yet. An admin can add one.</p>}
    </>
  );
}

interface ChoiceProps {
  label: string;
  /** The text for the value ''. */
  none: string;
  value: string;
  choose: (project: string) => void;
}

/** It shows nothing while the team has no projects. */
export function ProjectChoice({ label, none, value, choose }: ChoiceProps) {
  const all = useQuery(projects, { orderBy: 'name' });
  if (all.length === 0) return null;
  return (
    <select aria-label={label} value={value} onChange={(event) => choose(event.target.value)}>
      <option value="">{none}</option>
      {all.map(({ id, name }) => (
        <option key={id} value={id}>
          {name}
        </option>
      ))}
    </select>
  );
}
