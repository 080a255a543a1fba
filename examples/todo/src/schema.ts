import { defineCollection } from 'hearsay/collections';

export const todos = defineCollection('todos', { title: '', done: false }, { isOrdered: true, title: 'title' });
