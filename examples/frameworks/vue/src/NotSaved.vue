<!-- Shows a change to a to-do that another device has deleted meanwhile. A restore brings back both. -->
<script setup lang="ts">
import { type RefusedAction, refusedActions } from 'hearsay/accounts';
import { useCollection, useLive, useStore } from 'hearsay/vue';
import { reactive } from 'vue';
import { describeUnsaved, messageOf } from './messages.ts';
import { todos } from './schema.ts';

const list = useCollection(todos);
const unsaved = refusedActions(useStore(), [todos]);
const actions = useLive(unsaved);
const problems = reactive<Record<string, string>>({});

async function restore(action: RefusedAction) {
  try {
    for (const { id } of action.rows) await list.restore(id);
  } catch (error) {
    problems[action.id] = messageOf(error);
  }
}
</script>

<template>
  <form v-for="action in actions" :key="action.id" class="not-saved" role="alert" @submit.prevent="restore(action)">
    <span>{{ describeUnsaved(action) }} {{ problems[action.id] }}</span>
    <button class="primary">Restore</button>
    <button type="button" @click="unsaved.dismiss(action.id)">Dismiss</button>
  </form>
</template>
