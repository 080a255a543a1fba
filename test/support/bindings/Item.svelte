<script>
import { useField } from '../../../src/app/svelte/index.ts';
import { cards } from './cards.ts';

const { id } = $props();
const title = useField(cards, () => id, 'title');
</script>

<input name={id} bind:value={title.value} />
