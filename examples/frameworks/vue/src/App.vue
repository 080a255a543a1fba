<script setup lang="ts">
import { useCollection, useQueryIds, useStatus, useStore } from 'hearsay/vue';
import { computed, ref, useTemplateRef, watch } from 'vue';
import { type Filter, FILTER_NAMES, FILTERS } from './filters.ts';
import { attachGestures } from './gestures.ts';
import { todos } from './schema.ts';
import Status from './Status.vue';
import Todo from './Todo.vue';
import Undo from './Undo.vue';

const store = useStore();
const list = useCollection(todos);
const status = useStatus();
const isLoading = computed(() => status.value.isLoading);
const filter = ref<Filter>('All');
// The list reads only the ids, so an edit renders its own row and not the list.
const ids = useQueryIds(todos, () => ({ where: FILTERS[filter.value] }));
const doneIds = useQueryIds(todos, { where: { done: true } });
const newTitle = ref('');
watch(useTemplateRef<HTMLElement>('rows'), (rows, _, onEnd) => rows && onEnd(attachGestures(rows, list.move)));

function add() {
  const title = newTitle.value.trim();
  if (title !== '') void list.insert({ title });
  newTitle.value = '';
}

function clearDone() {
  void store.batch(() => doneIds.value.forEach((id) => void list.delete(id)));
}
</script>

<template>
  <main>
    <header>
      <h1>To-do</h1>
      <Status />
    </header>
    <form @submit.prevent="add">
      <input v-model="newTitle" aria-label="New to-do" placeholder="What needs doing?" autocomplete="off" />
      <button class="primary">Add</button>
    </form>
    <nav aria-label="Filter">
      <button v-for="name in FILTER_NAMES" :key="name" :aria-pressed="name === filter" @click="filter = name">
        {{ name }}
      </button>
      <Undo />
    </nav>
    <ul v-if="ids.length > 0" ref="rows">
      <Todo v-for="id in ids" :id="id" :key="id" />
    </ul>
    <p v-else class="empty">{{ isLoading ? 'Loading…' : 'Nothing here.' }}</p>
    <button v-if="doneIds.length > 0" class="clear" @click="clearDone">Clear {{ doneIds.length }} done</button>
  </main>
</template>
