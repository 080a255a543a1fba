<script>
import { untrack } from 'svelte';
import Visit from './Visit.svelte';

const { first, openStore } = $props();
// It is replaced whole, so each change reruns every getter that reads it.
let page = $state.raw(untrack(() => first));
export const set = (changes) => (page = { ...page, ...changes });
</script>

{#key page.visit}<Visit {page} {openStore} />{/key}
