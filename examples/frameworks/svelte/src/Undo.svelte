<script lang="ts">
import { useLive, useStore } from 'hearsay/svelte';
import { type Direction, followKeys, historyOf, travel } from './history.ts';

const history = historyOf(useStore());
const canUndo = useLive(history.canUndo);
const canRedo = useLive(history.canRedo);
let message = $state('');
const go = (direction: Direction) => (message = travel(history, direction));
$effect(() => followKeys(history, go));
</script>

<div class="undo">
  <button aria-disabled={!canUndo.current} onclick={() => go('undo')}>Undo</button>
  <button aria-disabled={!canRedo.current} onclick={() => go('redo')}>Redo</button>
  <p aria-live="polite">{message}</p>
</div>
