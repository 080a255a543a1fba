<!-- Offers the reload when the server demands a higher `appVersion` (store.ts), or another tab has one. -->
<script setup lang="ts">
import { reloadApp } from 'hearsay/live';
import { useStore, useUpdateRequired } from 'hearsay/vue';
import { ref } from 'vue';
import { messageOf, NEW_VERSION } from './messages.ts';

const store = useStore();
const update = useUpdateRequired();
const problem = ref('');
const isBusy = ref(false);

async function reload() {
  isBusy.value = true;
  problem.value = await reloadApp(store).then(() => '', messageOf);
  isBusy.value = false;
}
</script>

<template>
  <form v-if="update" class="update" role="alert" @submit.prevent="reload">
    <span>{{ problem || NEW_VERSION }}</span>
    <button class="primary" :disabled="isBusy">Reload</button>
  </form>
</template>
