<script setup lang="ts">
import { useCollection, useField, useIsUnsent, useRow } from 'hearsay/vue';
import { HOW_TO_MOVE } from './messages.ts';
import { todos } from './schema.ts';

const { id } = defineProps<{ id: string }>();
const list = useCollection(todos);
const todo = useRow(todos, () => id);
const done = useField(todos, () => id, 'done');
const title = useField(todos, () => id, 'title');
const isUnsent = useIsUnsent(todos, () => id);
</script>

<template>
  <li v-if="todo" :class="{ done: todo.done }" :data-id="id">
    <button class="handle" :aria-label="`Move ${todo.title}`" :title="HOW_TO_MOVE" />
    <label>
      <input type="checkbox" :aria-label="`Done: ${todo.title}`" v-bind="done.props" />
    </label>
    <div class="title" :data-text="title.props.value">
      <textarea aria-label="Title" rows="1" v-bind="title.props" />
    </div>
    <span v-if="isUnsent" class="unsent" role="img" aria-label="Not uploaded yet" title="Not uploaded yet" />
    <button class="delete" :aria-label="`Delete ${todo.title}`" @click="void list.delete(id)">×</button>
    <p v-if="title.issue" role="alert">{{ title.issue }}</p>
  </li>
</template>
