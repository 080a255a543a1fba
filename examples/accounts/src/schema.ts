import { defineCollection } from 'hearsay/collections';

export const items = defineCollection('items', { text: '', author: '' });

export const TEAM = 'team:1/';
export const prefixOf = (user: string): string => `user:${user}/`;
