<script setup lang="ts">
import { StoreProvider } from 'hearsay/vue';
import { onErrorCaptured, ref } from 'vue';
import App from './App.vue';
import { messageOf } from './messages.ts';
import { openStore } from './store.ts';
import Update from './Update.vue';

// Shows an error instead of a blank page, for example if the browser denies storage. Later errors must not remove the app.
const failure = ref<string>();
const hasStarted = ref(false);
onErrorCaptured((error) => {
  if (hasStarted.value) return true;
  console.error(error);
  failure.value ??= messageOf(error);
  return false;
});
</script>

<template>
  <StoreProvider v-if="failure === undefined" :store="openStore">
    <App @vue:mounted="hasStarted = true" />
    <Update />
  </StoreProvider>
  <main v-else role="alert">
    <h1>Something went wrong</h1>
    <p>{{ failure }}</p>
  </main>
</template>
