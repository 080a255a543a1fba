<script lang="ts">
import { provideStore } from 'hearsay/svelte';
import App from './App.svelte';
import { messageOf } from './messages.ts';
import { openStore } from './store.ts';
import Update from './Update.svelte';

const store = provideStore(openStore);
</script>

<!-- Shows an error instead of a blank page, for example if the browser denies storage. -->
<svelte:boundary onerror={(error) => console.error(error)}>
  {#if store.current}
    <App />
    <Update />
  {/if}

  {#snippet failed(error)}
    <main role="alert">
      <h1>Something went wrong</h1>
      <p>{messageOf(error)}</p>
    </main>
  {/snippet}
</svelte:boundary>
