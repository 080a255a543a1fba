/**
 * What one member knows of the schema: the collections of its own rules, and then the published ones, the latest first.
 *
 * A collection is *published* if its description (description.ts) is in one of the system records of published.ts.
 */
import type { Engine } from '../../../crdts/engine/engine.ts';
import { hasCode } from '../../../crdts/errors/error.ts';
import { byPrecedence } from '../../../crdts/types/register.ts';
import type { KnownCollection } from './description.ts';
import { collectionsIn, publishedEntry, SCHEMA_SOURCES, type SchemaSource } from './published.ts';

export interface SourcedCollection extends KnownCollection {
  readonly source: SchemaSource;
}

export class KnownSchema {
  /** The collections of this member's rules. */
  readonly own: readonly SourcedCollection[];
  readonly #engine: Engine;
  /** Names the published values from which `#all` was made. */
  #dots = '';
  #all: readonly SourcedCollection[];

  /** `engine` is that of the default space. */
  constructor(engine: Engine, own: readonly KnownCollection[] = []) {
    this.#engine = engine;
    // `schemaRule` and `rowRules` may both name a collection, and only the first knows `isStrict`.
    const strictFirst = own.toSorted((a, b) => Number(!a.description.isStrict) - Number(!b.description.isStrict));
    this.own = withoutRepeats(strictFirst.map((each) => ({ ...each, source: 'rules' })));
    this.#all = this.own;
  }

  /** Returns the collections of all spaces. Throws `RecordDamaged`. */
  collections(): readonly SourcedCollection[] {
    const records = SCHEMA_SOURCES.flatMap((source) => {
      const entry = publishedEntry(this.#engine, source);
      return entry === undefined ? [] : [{ source, entry }];
    });
    const dots = records.map(({ entry }) => entry.actor + entry.n).join();
    if (dots === this.#dots) return this.#all;
    const published = records
      .toSorted((a, b) => byPrecedence(a.entry, b.entry))
      .flatMap(({ source, entry }) => collectionsIn(source, entry).map((description) => ({ description, source })));
    this.#all = withoutRepeats([...this.own, ...published]);
    this.#dots = dots;
    return this.#all;
  }

  /** Like `collections`. While a record is corrupt, it returns the previous result, which has at least `own`. */
  lastReadable(): readonly SourcedCollection[] {
    try {
      return this.collections();
    } catch (error) {
      if (hasCode(error, ['RecordDamaged'])) return this.#all;
      throw error;
    }
  }
}

/** Keeps the first collection with each name and `spaces`. */
function withoutRepeats(collections: readonly SourcedCollection[]): SourcedCollection[] {
  const firsts = new Map<string, SourcedCollection>();
  for (const each of collections) {
    const key = JSON.stringify([each.description.spaces, each.description.name]);
    if (!firsts.has(key)) firsts.set(key, each);
  }
  return [...firsts.values()];
}
