/** The settings in which the laws of `testApp` are checked on random stories. */
import { TEAMS } from '../mutants/app-mutants.ts';
import type { BoardOptions } from './board-app.ts';

/** So many stories of each setting are fixed (first-stories.ts). */
export const FIRST_STORY_COUNT = 2;

/** Each with its number of stories per unit of effort. */
export const APP_SETTINGS: readonly [name: string, options: BoardOptions, count: number][] = [
  ['the default space', {}, 6],
  ['the default space without rules', { hasRules: false }, 3],
  ['a named space', { space: 'team:7' }, 3],
  ['several spaces per device', { spaces: TEAMS }, 6],
  ['the default space of three members', { members: 3 }, 3],
  ['two tabs, with redo and failing storage', { tabs: 2, hasRedo: true, faults: ['storage'] }, 6],
  ['the spaces of two tabs, which may be deleted', { tabs: 2, spaces: TEAMS, faults: ['storage', 'deletedSpace'] }, 3],
  ['the default space of two members that stop', { members: 2, faults: ['outage'] }, 5],
  ['distant devices', { faults: ['distance'] }, 4],
  [
    'distant devices with two tabs and spaces, and two members that stop',
    { tabs: 2, spaces: TEAMS, members: 2, faults: ['distance', 'outage'] },
    4,
  ],
  ['a named space of three members', { space: 'team:7', members: 3 }, 3],
  ['several spaces per device, on four members', { spaces: TEAMS, members: 4 }, 3],
  ['an app without rules whose edits meet deletes', { isOnlyEditing: true, hasRules: false }, 2],
  ['an app with relations', { relations: 'all' }, 1],
  ['an app with relations and no rules', { relations: 'all', hasRules: false }, 1],
  ['an app with relations, in two tabs with redo', { relations: 'all', tabs: 2, hasRedo: true }, 1],
  ['an app with a trash', { trash: 'all' }, 2],
  ['an app with a trash and no rules', { trash: 'all', hasRules: false }, 1],
  ['an app with a trash, in two tabs with redo', { trash: 'all', tabs: 2, hasRedo: true }, 1],
  ['an app with a trash, in a space of two members', { trash: 'all', space: 'team:7', members: 2 }, 1],
  ['an app whose deletes meet moves and undos', { trash: 'none' }, 1],
  ['an app with stocks', { stocks: 'kept' }, 3],
  ['an app with stocks that are deleted, and no rules', { stocks: 'deleted', hasRules: false }, 1],
  ['an app with stocks, in two tabs with redo', { stocks: 'deleted', tabs: 2, hasRedo: true }, 1],
  [
    'an app with stocks and scripts, in a space of two members that stop',
    { stocks: 'kept', hasScripts: true, space: 'team:7', members: 2, faults: ['outage'] },
    1,
  ],
  ['an app with scripts', { hasScripts: true }, 1],
  [
    'an app with scripts and no rules, in a space of two members that stop',
    { hasScripts: true, hasRules: false, space: 'team:7', members: 2, faults: ['outage'] },
    1,
  ],
  ['an app that uses the ids of deleted rows again', { trash: 'reused', hasRedo: true }, 2],
  ['an app with a trash, on members alone', { trash: 'reused', scenario: 'members', hasRules: false }, 2],
  ['an app with relations, on members alone', { relations: 'all', scenario: 'members', hasRules: false }, 1],
  [
    'an app on members alone whose edits meet deletes',
    { isOnlyEditing: true, scenario: 'members', hasRules: false },
    1,
  ],
];

export const isWholeBoard = ({ relations, trash, stocks, isOnlyEditing, hasScripts }: BoardOptions): boolean =>
  relations === undefined && trash === undefined && stocks === undefined && !isOnlyEditing && !hasScripts;
