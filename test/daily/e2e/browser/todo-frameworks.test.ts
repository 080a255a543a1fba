/** The to-do app in Vue and in Svelte, in Chromium. test/full/e2e/browser/apps.test.ts runs the same tests for React. */
import { describe } from 'vitest';
import { phones } from '../../../support/templates/new-app.ts';
import { afterEachTidy } from '../../../support/stores.ts';
import { testTodoApp } from '../../../support/templates/todo-app.ts';

afterEachTidy();

const { hasBrowser, phoneAt } = phones();

describe.skipIf(!hasBrowser).each(['vue', 'svelte'])('a new %s app', (framework) => testTodoApp(framework, phoneAt));
