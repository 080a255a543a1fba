/**
 * The state of a search box. While an input method composes, the box holds text that no row has, such as `bei'jing` on the way
 * to 北京. Only the input's events tell that from a finished search, so a query alone would empty the list at each word.
 */
import { useCallback, useState } from 'react';
import type { CountOptions, Definition, Fields } from '../collections/index.ts';
import { useCollection } from './hooks.ts';

export interface SearchInput {
  /** Pass it as the query option `search`. */
  readonly search: string;
  /** Spread these onto the `<input>`. */
  readonly props: {
    readonly value: string;
    readonly onChange: (event: TypingEvent) => void;
    readonly onCompositionEnd: (event: TypingEvent) => void;
  };
  /** Replaces the text, such as to clear the box. */
  readonly setSearch: (text: string) => void;
}

interface TypingEvent {
  readonly currentTarget: { readonly value: string };
  readonly nativeEvent: object;
}

/**
 * `search` is the text of the box. While an input method composes text that matches no row, it keeps its previous value.
 * Pass the query's `where`, `range` and `locale` as `filter`, so that only the rows that the list can show count.
 */
export function useSearchInput<F extends Fields>(definition: Definition<F>, filter?: CountOptions<F>): SearchInput {
  const rows = useCollection(definition);
  const [{ value, search }, setState] = useState({ value: '', search: '' });
  const setSearch = useCallback((text: string) => setState({ value: text, search: text }), []);
  const { where, range, locale } = filter ?? {};
  const hasMatch = (text: string): boolean =>
    rows.query({ where, range, locale, search: text, orderBy: 'id', limit: 1 }).get().length > 0;
  return {
    search,
    setSearch,
    props: {
      value,
      onChange({ currentTarget: { value: text }, nativeEvent }) {
        const isComposing = 'isComposing' in nativeEvent && nativeEvent.isComposing === true;
        if (isComposing && !hasMatch(text)) setState({ value: text, search });
        else setSearch(text);
      },
      // Chromium sends no change after the composition has ended.
      onCompositionEnd: ({ currentTarget }) => setSearch(currentTarget.value),
    },
  };
}
