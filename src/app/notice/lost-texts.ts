/**
 * Keeps the texts that this device has entered in a field, and that a concurrent edit of that field has beaten.
 *
 * For example, Ann renames "Milk" to "Oat milk" offline, and Bob then renames it to "Soy milk". Both see "Soy milk". The register
 * still has Ann's text, but only until its next write. So her device copies the text into its local state, where it outlasts that
 * write and a reload. Dismissing it writes nothing that syncs.
 *
 * The cost does not depend on the number of rows. It reads the records that a step names. Where a step names none, as at the
 * start, it reads those of the device's latest writes. Known limits: it then misses an older text, and it misses one that was
 * beaten and overwritten while the device was away.
 */
import { Clock } from '../../../crdts/causality/clock.ts';
import { isEntered } from '../../../crdts/causality/timestamp.ts';
import { endOfName, nameAt, type Path, SYSTEM } from '../../../crdts/encoding/path.ts';
import { suffixOf } from '../../../crdts/rows/row-layout.ts';
import { decodeValue, rivals } from '../../../crdts/types/register.ts';
import type { LocalItems, LocalState } from '../../api/access/local.ts';
import type { ReplicaReader } from '../../api/access/replica.ts';
import { idOf, timeOf } from '../../core/cluster/notices.ts';
import { collectionsInUse } from '../collections/in-use.ts';
import { partsOf } from '../collections/parts.ts';
import type { Column, Definition } from '../collections/schema/definition.ts';
import type { Hub } from '../live/hub.ts';
import type { LiveValue } from '../live/live.ts';

type LostText = LocalItems['lost'];

/** The field that a text was entered in. */
interface Field {
  readonly definition: Definition;
  readonly id: string;
  readonly column: Column;
}

/** The most dismissed items that are remembered, so that a search does not list them again. */
const DISMISSED_MAX = 200;
/** A search reads about this many records. It goes back through the device's events in windows, most of which typing has emptied. */
const SEARCHED_MAX = 1_000;
const WINDOW_EVENTS = 500;
const WINDOWS_MAX = 200;
/** Keeps the search out of the page's first render, and combines the searches of a large sync. */
const SEARCH_DELAY_MS = 500;
/** Texts that were entered this close together are stages of one edit, and only the last is kept. */
const ONE_EDIT_US = 10_000_000;

export class LostTexts {
  readonly hub: Hub;
  readonly #state: LocalState<'lost'>;
  readonly #changed: () => void;
  readonly #stops: (() => void)[];
  /** It includes the dismissed items, which have no text. Oldest first. */
  #items: readonly LostText[] = [];
  #timer: ReturnType<typeof setTimeout> | undefined;
  /** A follower tab reads its own change only once the leader has stored it. */
  #storingCount = 0;

  constructor(hub: Hub, changed: () => void) {
    const { source } = hub;
    this.hub = hub;
    this.#state = source.shared.localState('lost');
    this.#changed = changed;
    this.#stops = [
      source.shared.refusals.subscribe(() => this.#reload()),
      source.onStep((paths) => (paths === null || source.isLoading ? this.searchSoon() : this.#check(paths))),
    ];
    this.#reload();
  }

  /** The items that are not dismissed, oldest first. */
  get all(): LostText[] {
    return this.#items.filter(({ text }) => text !== '');
  }

  end(): void {
    clearTimeout(this.#timer);
    for (const stop of this.#stops) stop();
  }

  searchSoon(): void {
    this.#timer ??= setTimeout(() => {
      this.#timer = undefined;
      const { replica } = this.hub.source.shared;
      unlessFailed(() => replica && this.#check(latestWrites(replica)));
    }, SEARCH_DELAY_MS);
  }

  dismiss(item: LostText): Promise<void> {
    const dismissed = this.#items.filter(({ text }) => text === '');
    return this.#change(dismissed.slice(0, -DISMISSED_MAX), [{ ...item, text: '' }]);
  }

  /** Returns undefined while the page does not use the collection. */
  fieldOf({ key, field }: LostText): Field | undefined {
    return this.#fieldAt(key, ({ storedName }) => storedName === field);
  }

  #fieldAt(key: string, isColumn: (column: Column) => boolean): Field | undefined {
    const slash = key.lastIndexOf('/');
    const definition = collectionsInUse.get(this.hub)?.get(key.slice(0, Math.max(0, slash)));
    const column = definition && [...definition.columns.values()].find(isColumn);
    return column && { definition, id: key.slice(slash + 1), column };
  }

  /** Dismisses the texts that the user has entered again, and those whose conflicts the app shows. */
  tidy(): void {
    for (const item of this.all) {
      const field = this.fieldOf(item);
      if (field === undefined) continue;
      const { table, values } = partsOf(this.hub, field.definition);
      const isShownByApp = (values.find(`conflicts ${field.id}`) as LiveValue<unknown> | undefined)?.hasSubscribers;
      const [winner] = rivals(this.hub.source.entries(table.pathOf(field.id) + suffixOf(item.field, 'register')), 0);
      if (isShownByApp || (winner && decodeValue(winner.body) === item.text)) this.dismiss(item).catch(() => {});
    }
  }

  #check(paths: readonly Path[]): void {
    unlessFailed(() => {
      for (const path of paths)
        if (!path.startsWith(SYSTEM) && this.hub.source.entries(path).length > 1) this.#checkRivals(path);
      this.tidy();
    });
  }

  #checkRivals(path: Path): void {
    const { source } = this.hub;
    const [key, suffix] = [nameAt(path, 0), path.slice(endOfName(path, 0) + 1)];
    const field = this.#fieldAt(key, ({ storedName }) => suffixOf(storedName, 'register') === suffix);
    if (field?.column.type !== 'register' || field.column.reference !== undefined) return;
    const [winner, ...losers] = rivals(source.entries(path), Date.now());
    const own = losers.length > 0 ? source.shared.replica?.ownEvents() : undefined;
    for (const entry of losers.filter((each) => isEntered(each) && own?.has(each.actor, each.n))) {
      const [name, text] = [idOf(entry.time, entry), decodeValue(entry.body)];
      const isLost = typeof text === 'string' && text.trim() !== '' && text !== decodeValue(winner!.body);
      if (!isLost || this.#items.some((item) => item.name === name)) continue;
      const added = { key, name, field: field.column.storedName, text };
      const stages = this.#items.filter(
        (item) => item.key === key && item.field === added.field && entry.time - timeOf(item.name) < ONE_EDIT_US,
      );
      this.#change(stages, [added]).catch(() => {});
    }
  }

  async #change(removed: readonly LostText[], added: readonly LostText[]): Promise<void> {
    const names = new Set([...removed, ...added].map(({ name }) => name));
    this.#items = [...this.#items.filter(({ name }) => !names.has(name)), ...added];
    this.#storingCount++;
    this.#changed();
    // If that fails, the store reports it, and the items stay in memory.
    await this.#state.change(removed, added).finally(() => this.#storingCount--);
  }

  #reload(): void {
    if (this.#storingCount === 0) unlessFailed(() => (this.#items = this.#state.all()));
    this.#changed();
  }
}

function latestWrites(replica: ReplicaReader): Path[] {
  const runs: Parameters<Clock['add']>[] = [];
  replica.ownEvents().forEach((...run) => runs.push(run));
  const paths: Path[] = [];
  for (let count = 0; count < WINDOWS_MAX && paths.length < SEARCHED_MAX && runs.length > 0; count++) {
    const [actor, from, to = from] = runs.pop()!;
    const start = Math.max(from, to - WINDOW_EVENTS + 1);
    if (start > from) runs.push([actor, from, start - 1]);
    const events = new Clock();
    events.add(actor, start, to);
    for (const { path } of replica.walk(events, WINDOW_EVENTS)) paths.push(path);
  }
  return paths;
}

/** A read throws if the store has failed or is moving to another tab. It reports that itself, and a step follows a move. */
export function unlessFailed<Result>(read: () => Result): Result | undefined {
  try {
    return read();
  } catch (error) {
    if (typeof (error as { code?: unknown }).code === 'string') return undefined;
    throw error;
  }
}
