<script lang="ts">
import { useStatus } from 'hearsay/svelte';
import { describeStatus } from './messages.ts';

const status = useStatus();
const { tone, text } = $derived(describeStatus(status.current));
</script>

<p class="status {tone}" role="status">{text}</p>
