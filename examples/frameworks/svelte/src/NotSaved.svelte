<!-- Shows a change to a to-do that another device has deleted meanwhile. A restore brings back both. -->
<script lang="ts">
import { type RefusedAction, refusedActions } from 'hearsay/accounts';
import { useCollection, useLive, useStore } from 'hearsay/svelte';
import { describeUnsaved, messageOf } from './messages.ts';
import { todos } from './schema.ts';

const list = useCollection(todos);
const unsaved = refusedActions(useStore(), [todos]);
const actions = useLive(unsaved);
const problems = $state<Record<string, string>>({});

async function restore(event: SubmitEvent, action: RefusedAction) {
  event.preventDefault();
  try {
    for (const { id } of action.rows) await list.restore(id);
  } catch (error) {
    problems[action.id] = messageOf(error);
  }
}
</script>

{#each actions.current as action (action.id)}
  <form class="not-saved" role="alert" onsubmit={(event) => restore(event, action)}>
    <span>{describeUnsaved(action)} {problems[action.id]}</span>
    <button class="primary">Restore</button>
    <button type="button" onclick={() => unsaved.dismiss(action.id)}>Dismiss</button>
  </form>
{/each}
