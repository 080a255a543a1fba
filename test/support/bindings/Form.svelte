<script>
import { useField, useLive, useCollection, useQuery, useQueryIds } from '../../../src/app/svelte/index.ts';
import Item from './Item.svelte';
import { cards, FIELDS, LISTS, people, TAGS } from './cards.ts';

const field = Object.fromEntries(FIELDS.map((name) => [name, useField(cards, 'a', name)]));
const { title, note, isUrgent, size, tags, days, due, start, votes, hours, owner, address } = field;
const found = useQuery(cards, LISTS.found);
const sorted = useQueryIds(cards, LISTS.sorted);
const paged = useLive(useCollection(cards).page(LISTS.paged));
const owners = useQueryIds(people);
</script>

<form onsubmit={(event) => (event.preventDefault(), event.currentTarget.reset())}>
  <input id="title" {@attach title.input} />
  <textarea id="note" bind:value={note.value}></textarea>
  <input id="isUrgent" type="checkbox" bind:checked={isUrgent.value} />
  {#each [1, 2] as n (n)}<input id="size{n}" type="radio" value={n} bind:group={size.value} />{/each}
  {#each TAGS as tag (tag)}<input id={tag} type="checkbox" value={tag} bind:group={tags.value} />{/each}
  <select id="days" multiple {@attach days.input}><option>1</option><option>2</option></select>
  <input id="due" type="date" {@attach due.input} />
  <input id="start" type="datetime-local" {@attach start.input} />
  <input id="votes" type="number" {@attach votes.input} />
  <input id="hours" type="number" bind:value={hours.value} />
  <select id="owner" bind:value={owner.value}>{#each owners.current as id (id)}<option value={id}>{id}</option>{/each}</select>
  {#if address.value}<input id="city" bind:value={address.value.city} />{/if}
  <button id="cancel" type="reset">Cancel</button>
  <button id="save">Save</button>
</form>
<p id="issues">{FIELDS.flatMap((name) => field[name].issue ?? []).join()}</p>
<div id="found">{#each found.current as { id } (id)}<Item {id} />{/each}</div>
<div id="sorted">{#each sorted.current as id (id)}<Item {id} />{/each}</div>
<div id="paged">{#each paged.current.rows as { id } (id)}<Item {id} />{/each}</div>
