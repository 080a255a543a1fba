<script lang="ts">
import { useCollection, useField, useIsUnsent, useRow } from 'hearsay/svelte';
import { HOW_TO_MOVE } from './messages.ts';
import { todos } from './schema.ts';

const { id }: { id: string } = $props();
const list = useCollection(todos);
const row = useRow(todos, () => id);
const todo = $derived(row.current);
const done = useField(todos, () => id, 'done');
const title = useField(todos, () => id, 'title');
const isUnsent = useIsUnsent(todos, () => id);
</script>

{#if todo}
  <li class={{ done: todo.done }} data-id={id}>
    <button class="handle" aria-label="Move {todo.title}" title={HOW_TO_MOVE}></button>
    <label>
      <input type="checkbox" aria-label="Done: {todo.title}" {@attach done.input} />
    </label>
    <div class="title" data-text={title.value}>
      <textarea aria-label="Title" rows="1" {@attach title.input}></textarea>
    </div>
    {#if isUnsent.current}
      <span class="unsent" role="img" aria-label="Not uploaded yet" title="Not uploaded yet"></span>
    {/if}
    <button class="delete" aria-label="Delete {todo.title}" onclick={() => void list.delete(id)}>×</button>
    {#if title.issue}
      <p role="alert">{title.issue}</p>
    {/if}
  </li>
{/if}
