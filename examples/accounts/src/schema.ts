import { defineCollection } from 'hearsay/collections';

export const items = defineCollection('items', { text: '', author: '' }, { title: 'text' });

export const TEAM = 'team:1/';
export const prefixOf = (user: string): string => `user:${user}/`;
