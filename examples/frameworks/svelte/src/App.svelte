<script lang="ts">
import { useCollection, useQueryIds, useStatus, useStore } from 'hearsay/svelte';
import { type Filter, FILTER_NAMES, FILTERS } from './filters.ts';
import { attachGestures } from './gestures.ts';
import { todos } from './schema.ts';
import Status from './Status.svelte';
import Todo from './Todo.svelte';
import Undo from './Undo.svelte';

const store = useStore();
const list = useCollection(todos);
const status = useStatus();
let filter = $state<Filter>('All');
// The list reads only the ids, so an edit updates its own row and not the list.
const ids = useQueryIds(todos, () => ({ where: FILTERS[filter] }));
const doneIds = useQueryIds(todos, { where: { done: true } });
let newTitle = $state('');

function add(event: SubmitEvent) {
  event.preventDefault();
  const title = newTitle.trim();
  if (title !== '') void list.insert({ title });
  newTitle = '';
}

function clearDone() {
  void store.batch(() => doneIds.current.forEach((id) => void list.delete(id)));
}
</script>

<main>
  <header>
    <h1>To-do</h1>
    <Status />
  </header>
  <form onsubmit={add}>
    <input bind:value={newTitle} aria-label="New to-do" placeholder="What needs doing?" autocomplete="off" />
    <button class="primary">Add</button>
  </form>
  <nav aria-label="Filter">
    {#each FILTER_NAMES as name (name)}
      <button aria-pressed={name === filter} onclick={() => (filter = name)}>{name}</button>
    {/each}
    <Undo />
  </nav>
  {#if ids.current.length > 0}
    <ul {@attach (rows) => attachGestures(rows, list.move)}>
      {#each ids.current as id (id)}
        <Todo {id} />
      {/each}
    </ul>
  {:else}
    <p class="empty">{status.current.isLoading ? 'Loading…' : 'Nothing here.'}</p>
  {/if}
  {#if doneIds.current.length > 0}
    <button class="clear" onclick={clearDone}>Clear {doneIds.current.length} done</button>
  {/if}
</main>
