<script setup lang="ts">
import { useLive, useStore } from 'hearsay/vue';
import { onUnmounted, ref } from 'vue';
import { type Direction, followKeys, historyOf, travel } from './history.ts';

const history = historyOf(useStore());
const canUndo = useLive(history.canUndo);
const canRedo = useLive(history.canRedo);
const message = ref('');
const go = (direction: Direction) => (message.value = travel(history, direction));
onUnmounted(followKeys(history, go));
</script>

<template>
  <div class="undo">
    <button :aria-disabled="!canUndo" @click="go('undo')">Undo</button>
    <button :aria-disabled="!canRedo" @click="go('redo')">Redo</button>
    <p aria-live="polite">{{ message }}</p>
  </div>
</template>
