<script setup lang="ts">
import { useStatus } from 'hearsay/vue';
import { computed } from 'vue';
import { describeStatus } from './messages.ts';

const status = useStatus();
const line = computed(() => describeStatus(status.value));
</script>

<template>
  <p class="status" :class="line.tone" role="status">{{ line.text }}</p>
</template>
