/** The form of e2e/browser/forms.test.ts in React. */
import type { ReactNode } from 'react';
import { useField, usePagedQuery, useQuery, useQueryIds } from '../../../src/app/react/index.ts';
import { cards, LISTS, people, TAGS } from './cards.ts';

const Item = ({ id }: { id: string }): ReactNode => <input name={id} {...useField(cards, id, 'title').props} />;

const Owners = (): ReactNode => useQueryIds(people).map((id) => <option key={id}>{id}</option>);

export function Form(): ReactNode {
  const fields = {
    title: useField(cards, 'a', 'title'),
    note: useField(cards, 'a', 'note'),
    isUrgent: useField(cards, 'a', 'isUrgent'),
    size: useField(cards, 'a', 'size'),
    tags: useField(cards, 'a', 'tags'),
    days: useField(cards, 'a', 'days'),
    due: useField(cards, 'a', 'due'),
    start: useField(cards, 'a', 'start'),
    votes: useField(cards, 'a', 'votes'),
    hours: useField(cards, 'a', 'hours'),
    owner: useField(cards, 'a', 'owner'),
    address: useField(cards, 'a', 'address'),
  };
  const { title, note, isUrgent, size, tags, days, due, start, votes, hours, owner, address } = fields;
  const place = address.value;
  const lists = {
    // An inline function makes a new query in every render.
    found: useQuery(cards, { ...LISTS.found, where: () => true }).map(({ id }) => id),
    sorted: useQueryIds(cards, LISTS.sorted),
    paged: usePagedQuery(cards, LISTS.paged).rows.map(({ id }) => id),
  };
  return (
    <>
      <form action={() => {}}>
        <input id="title" {...title.props} />
        <textarea id="note" {...note.props} />
        <input id="isUrgent" type="checkbox" {...isUrgent.props} />
        {[1, 2].map((n) => (
          <input key={n} id={`size${n}`} type="radio" {...size.option(n)} />
        ))}
        {TAGS.map((tag) => (
          <input key={tag} id={tag} type="checkbox" {...tags.option(tag)} />
        ))}
        <select id="days" multiple {...days.props}>
          <option>1</option>
          <option>2</option>
        </select>
        <input id="due" type="date" {...due.props} />
        <input id="start" type="datetime-local" {...start.props} />
        <input id="votes" type="number" {...votes.props} />
        <input id="hours" type="number" {...hours.props} />
        <select id="owner" {...owner.props}>
          <Owners />
        </select>
        {place && (
          <input
            id="city"
            value={place.city}
            onChange={({ target }) => address.set({ ...place, city: target.value })}
          />
        )}
        <button id="cancel" type="reset" />
        <button id="save" />
      </form>
      <p id="issues">
        {Object.values(fields)
          .flatMap(({ issue }) => issue ?? [])
          .join()}
      </p>
      {Object.entries(lists).map(([name, ids]) => (
        <div key={name} id={name}>
          {ids.map((id) => (
            <Item key={id} id={id} />
          ))}
        </div>
      ))}
    </>
  );
}
