<script>
import { useIsOpen, useQuery } from '../../../src/app/svelte/index.ts';
import Details from './Details.svelte';
import { tasks, titlesOf } from './tasks.ts';

const { page } = $props();
const rows = useQuery(tasks, () => ({ where: { done: page.done }, serverRows: page.serverRows }));
const isOpen = useIsOpen();
</script>

<p id="titles">{titlesOf(rows.current)}</p>
{#if isOpen.current}<Details id={page.id} floor={page.floor} />{/if}
