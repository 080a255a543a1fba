/** The words of the notice. */

/** `{name}` stands for the title of a row or the name of a file, and `{count}` for a number. */
export interface NoticeTexts {
  readonly heading: string;
  readonly insert: string;
  readonly update: string;
  readonly delete: string;
  /** The change concerns several rows. `{name}` is the first, and `{count}` the number of the others. */
  readonly several: string;
  readonly file: string;
  /** Somebody's concurrent edit has beaten the user's text. */
  readonly replaced: string;
  /** These three are reasons. A rule gives its own. */
  readonly deleted: string;
  /** `{name}` is the row that the work belongs to. */
  readonly parentDeleted: string;
  readonly withheld: string;
  /** The page has not loaded the library that reads the document, or a limit has dropped a part of the work. */
  readonly incomplete: string;
  readonly more: string;
  readonly restore: string;
  readonly retry: string;
  readonly useMine: string;
  readonly download: string;
  readonly copy: string;
  readonly copied: string;
  readonly dismiss: string;
  readonly dismissAll: string;
  readonly confirmDismissAll: string;
}

export const TEXTS: NoticeTexts = {
  heading: 'Not saved ({count})',
  insert: '“{name}” was not saved.',
  update: 'Your change to “{name}” was not saved.',
  delete: '“{name}” was not deleted.',
  several: 'Your changes to “{name}” and {count} more were not saved.',
  file: 'The file “{name}” was not saved.',
  replaced: 'Somebody edited “{name}” at the same time, and their text replaced yours.',
  deleted: 'It was deleted meanwhile.',
  parentDeleted: '“{name}” was deleted meanwhile.',
  withheld: 'You no longer have access.',
  incomplete: 'Not all of it can be shown here.',
  more: 'And {count} more.',
  restore: 'Restore',
  retry: 'Try again',
  useMine: 'Use my text',
  download: 'Download',
  copy: 'Copy',
  copied: 'Copied.',
  dismiss: 'Dismiss',
  dismissAll: 'Dismiss all',
  confirmDismissAll: 'Discard {count} unsaved changes?',
};

export const fill = (text: string, values: { readonly name?: string; readonly count?: number }): string =>
  text.replace(/\{(name|count)\}/g, (_, name: keyof typeof values) => String(values[name] ?? ''));
