<script setup lang="ts">
import { useCollection, useQueryIds, useStatus, useStore } from 'hearsay/vue';
import { computed, ref } from 'vue';
import { type Filter, FILTER_NAMES, FILTERS } from './filters.ts';
import NotSaved from './NotSaved.vue';
import { todos } from './schema.ts';
import Status from './Status.vue';
import Todo from './Todo.vue';

const store = useStore();
const list = useCollection(todos);
const status = useStatus();
const isLoading = computed(() => status.value.isLoading);
const filter = ref<Filter>('All');
// The list reads only the ids, so an edit renders its own row and not the list.
const ids = useQueryIds(todos, () => ({ where: FILTERS[filter.value] }));
const doneIds = useQueryIds(todos, { where: { done: true } });
const newTitle = ref('');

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
    <NotSaved />
    <form @submit.prevent="add">
      <input v-model="newTitle" aria-label="New to-do" placeholder="What needs doing?" autocomplete="off" />
      <button class="primary">Add</button>
    </form>
    <nav aria-label="Filter">
      <button v-for="name in FILTER_NAMES" :key="name" :aria-pressed="name === filter" @click="filter = name">
        {{ name }}
      </button>
      <button v-if="doneIds.length > 0" class="clear" @click="clearDone">Clear {{ doneIds.length }} done</button>
    </nav>
    <ul v-if="ids.length > 0">
      <Todo v-for="id in ids" :id="id" :key="id" />
    </ul>
    <p v-else class="empty">{{ isLoading ? 'Loading…' : 'Nothing here.' }}</p>
  </main>
</template>
