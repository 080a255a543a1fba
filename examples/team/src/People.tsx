/** A team's members and invitations. The page only reads them, and asks the server for every change. */
import { useQuery } from 'hearsay/react';
import { useState } from 'react';
import { call } from './api.ts';
import { isByLink } from './auth/index.ts';
import { canManage, GrantedRole, invitations, type Member } from './schema.ts';
import { Avatar, CopyLink, useAction } from './ui.tsx';

const ROLES = { owner: 'Owner', admin: 'Admin', editor: 'Editor', viewer: 'Viewer' };
const roleOptions = GrantedRole.options.map((role) => (
  <option key={role} value={role}>
    {ROLES[role]}
  </option>
));

export function People({ team, me, people }: { team: string; me: Member; people: readonly Member[] }) {
  const { run, problem } = useAction();
  const isAdmin = canManage(me.role);
  function remove({ user, name }: Member) {
    if (confirm(user === me.user ? 'Leave this team?' : `Remove ${name} from the team?`))
      run(() => call('remove', { team, member: user }));
  }
  return (
    <>
      <ul className="card list" aria-label="Members">
        {people.map((member) => {
          const { user, name, role } = member;
          const isChangeable = isAdmin && role !== 'owner';
          return (
            <li key={user} className="row">
              <Avatar id={user} name={name} />
              <span className="grow">{user === me.user ? `${name} (you)` : name}</span>
              {isChangeable ? (
                <select
                  aria-label={`Role: ${name}`}
                  value={role}
                  onChange={({ target: { value } }) => run(() => call('setRole', { team, member: user, role: value }))}
                >
                  {roleOptions}
                </select>
              ) : (
                <small>{ROLES[role]}</small>
              )}
              {user === me.user
                ? role !== 'owner' && (
                    <button className="quiet danger" onClick={() => remove(member)}>
                      Leave team
                    </button>
                  )
                : isChangeable && (
                    <button className="quiet danger" aria-label={`Remove ${name}`} onClick={() => remove(member)}>
                      Remove
                    </button>
                  )}
            </li>
          );
        })}
      </ul>
      {problem}
      {isAdmin && <Invitations team={team} />}
    </>
  );
}

function Invitations({ team }: { team: string }) {
  const [role, setRole] = useState('editor');
  const [link, setLink] = useState('');
  const { run, isBusy, problem } = useAction();
  const unused = useQuery(invitations, { orderBy: 'expiresMs' }).filter(
    ({ usedBy, expiresMs }) => usedBy.length === 0 && expiresMs > Date.now(),
  );
  async function invite() {
    setLink('');
    const guest = isByLink ? `/${await call('guestToken', {})}` : '';
    setLink(`${location.origin}/#/join/${team}/${await call('invite', { team, role })}${guest}`);
  }
  return (
    <section className="card stack" aria-label="Invitations">
      <h2>Invite somebody</h2>
      <small>
        A link admits one person, within a week. Editors work on everything, viewers comment and complete their own
        tasks, and admins also manage projects and people.
      </small>
      <div className="row">
        <select aria-label="Role of the new member" value={role} onChange={(event) => setRole(event.target.value)}>
          {roleOptions}
        </select>
        <button className="primary" disabled={isBusy} onClick={() => run(invite)}>
          Create invitation
        </button>
      </div>
      {link !== '' && <CopyLink label="Invitation link" link={link} />}
      {problem}
      {unused.map(({ id, role, expiresMs }) => (
        <div key={id} className="row">
          <small className="grow">{`${ROLES[role]} invitation, valid until ${new Date(expiresMs).toLocaleDateString()}`}</small>
          <button className="quiet" onClick={() => run(() => call('revokeInvitation', { team, id }))}>
            Revoke
          </button>
        </div>
      ))}
    </section>
  );
}
