<script>
import { fade } from 'svelte/transition';
import { provideSpace, provideStore } from '../../../src/app/svelte/index.ts';
import Form from './Form.svelte';
import List from './List.svelte';

const { page, openStore } = $props();
// svelte-ignore state_referenced_locally
provideStore(() => openStore(), { notice: page.notice });
const space = provideSpace(() => page.space);
</script>

<svelte:boundary>
  {#if page.serverRows}
    <List {page} />
  {:else if space.current && page.isForm}
    <Form />
  {:else if space.current}
    <!-- During a transition, Svelte would keep the components of the last space without the key. -->
    <div out:fade>{#key space.current}<List {page} />{/key}</div>
  {/if}
  {#snippet failed(error)}<p id="error">{error.message}</p>{/snippet}
</svelte:boundary>
