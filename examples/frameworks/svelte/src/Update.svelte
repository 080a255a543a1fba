<!-- Offers the reload when the server demands a higher `appVersion` (store.ts), or another tab has one. -->
<script lang="ts">
import { reloadApp } from 'hearsay/live';
import { useStore, useUpdateRequired } from 'hearsay/svelte';
import { messageOf, NEW_VERSION } from './messages.ts';

const store = useStore();
const update = useUpdateRequired();
let problem = $state('');
let isBusy = $state(false);

async function reload(event: SubmitEvent) {
  event.preventDefault();
  isBusy = true;
  problem = await reloadApp(store).then(() => '', messageOf);
  isBusy = false;
}
</script>

{#if update.current}
  <form class="update" role="alert" onsubmit={reload}>
    <span>{problem || NEW_VERSION}</span>
    <button class="primary" disabled={isBusy}>Reload</button>
  </form>
{/if}
