/**
 * The elements of the notice. They are plain DOM at the end of the body, so no framework renders or hydrates them. Users' text is
 * only ever set as `textContent`. The notice never takes the focus, and a screen reader announces each new item.
 *
 * An item depends on lists, rows, files and the app's subscriptions, some of which report no change. So the panel reads them at
 * an interval, which runs only while there is unsaved work.
 */
import type { Store } from '../../api/store/store.ts';
import type { Hub } from '../live/hub.ts';
import { sourceOf } from '../live/source.ts';
import { fileItems, type Item, lostItems, refusedItems, withheldItems } from './items.ts';
import { type LostTexts, unlessFailed } from './lost-texts.ts';
import { Places } from './places.ts';
import { adoptStyles } from './styles.ts';
import { fill, type NoticeTexts, TEXTS } from './texts.ts';
import type { Action } from './work.ts';

/** An item shows at the second refresh that finds it. That gives an app the time to mount a list of its own. */
const REFRESH_MS = 300;
const SHOWN_MAX = 10;

/** Returns a function that removes it. */
export function showPanel(store: Store, lost: ReadonlyMap<Hub, LostTexts>, given?: Partial<NoticeTexts>): () => void {
  const texts = { ...TEXTS, ...given };
  const places = new Places(store);
  const panel = new Panel(texts);
  let seen = new Set<string>();

  function refresh(): void {
    const items = new Map<string, Item>();
    const add = (space: object, list: () => Item[]): void =>
      unlessFailed(() => {
        const name = sourceOf(space).shared.files?.space ?? '';
        for (const item of list()) items.set(`${name}\n${item.id}`, item);
      });
    for (const [place, uploads] of unlessFailed(() => places.read()) ?? [])
      add(place, () => [
        ...refusedItems(place, texts),
        ...withheldItems(place, texts),
        ...fileItems(place, uploads, texts),
      ]);
    for (const [hub, each] of lost) add(hub.source.store, () => lostItems(each, texts));
    panel.show(new Map([...items].filter(([id]) => seen.has(id))));
    seen = new Set(items.keys());
  }

  const timer = setInterval(refresh, REFRESH_MS);
  refresh();
  return () => {
    clearInterval(timer);
    places.end();
    panel.show(new Map());
  };
}

function element<Tag extends keyof HTMLElementTagNameMap>(
  tag: Tag,
  part: string,
  attributes: Record<string, string> = {},
): HTMLElementTagNameMap[Tag] {
  const created = document.createElement(tag);
  created.className = `hearsay-notice${part && `-${part}`}`;
  for (const [name, value] of Object.entries(attributes)) created.setAttribute(name, value);
  return created;
}

/** Setting the same text again would end a selection, and announce it again. */
function setText(target: Element, text: string): void {
  if (target.textContent !== text) target.textContent = text;
}

function button(label: string, onClick: () => void): HTMLButtonElement {
  const created = element('button', 'button', { type: 'button' });
  created.textContent = label;
  // The second click of a double click may land on the item that has moved up.
  created.addEventListener('click', ({ detail }) => detail > 1 || onClick());
  return created;
}

class Panel {
  readonly #texts: NoticeTexts;
  readonly #root = element('div', '', { role: 'region' });
  readonly #heading = element('summary', 'heading');
  readonly #list = element('div', 'items');
  readonly #footer = element('div', 'footer');
  readonly #more = element('span', 'more');
  readonly #views = new Map<string, ItemView>();
  #items: ReadonlyMap<string, Item> = new Map();
  /** Gets the focus back when the notice goes. */
  #focusedBefore: EventTarget | null = null;

  constructor(texts: NoticeTexts) {
    this.#texts = texts;
    const details = element('details', 'details', { open: '' });
    details.append(this.#heading, this.#list, this.#footer);
    this.#footer.append(this.#more, button(texts.dismissAll, this.#dismissAll));
    this.#root.append(details);
    this.#root.addEventListener('focusin', ({ relatedTarget }) => {
      if (!this.#root.contains(relatedTarget as Node | null)) this.#focusedBefore = relatedTarget;
    });
  }

  show(items: ReadonlyMap<string, Item>): void {
    this.#items = items;
    const hadFocus = this.#root.contains(document.activeElement);
    for (const [id, view] of this.#views) {
      if (items.has(id)) continue;
      view.root.remove();
      this.#views.delete(id);
    }
    if (items.size === 0) this.#root.remove();
    else this.#fill(items);
    if (hadFocus && !this.#root.contains(document.activeElement))
      (items.size > 0 ? this.#heading : (this.#focusedBefore as HTMLElement | null))?.focus({ preventScroll: true });
  }

  #fill(items: ReadonlyMap<string, Item>): void {
    if (!this.#root.isConnected) {
      adoptStyles();
      document.body.append(this.#root);
    }
    for (const [id, item] of items) {
      if (!this.#views.has(id) && this.#views.size < SHOWN_MAX) {
        this.#views.set(id, new ItemView(this.#texts));
        this.#list.append(this.#views.get(id)!.root);
      }
      unlessFailed(() => this.#views.get(id)?.show(item));
    }
    const heading = fill(this.#texts.heading, { count: items.size });
    this.#root.setAttribute('aria-label', heading);
    setText(this.#heading, heading);
    setText(this.#more, fill(this.#texts.more, { count: items.size - SHOWN_MAX }));
    this.#footer.hidden = items.size <= SHOWN_MAX;
  }

  readonly #dismissAll = (): void => {
    const items = [...this.#items.values()];
    if (confirm(fill(this.#texts.confirmDismissAll, { count: items.length })))
      // An item whose dismissal fails stays in the list.
      void Promise.allSettled(items.map(({ dismiss }) => dismiss()));
  };
}

class ItemView {
  readonly root = element('div', 'item', { role: 'group' });
  readonly #texts: NoticeTexts;
  readonly #message = element('div', 'message', { role: 'alert' });
  /** It may scroll, which takes the focus on a keyboard. */
  readonly #text = element('div', 'text', { tabindex: '0', dir: 'auto' });
  readonly #buttons = element('div', 'actions');
  readonly #result = element('div', 'result', { 'aria-live': 'polite' });
  #actions: readonly Action[] = [];
  /** It is `done` until the refresh after an action, so that a second press cannot repeat that. */
  #state: 'ready' | 'busy' | 'done' = 'ready';

  constructor(texts: NoticeTexts) {
    this.#texts = texts;
    this.root.append(this.#message, this.#text, this.#buttons, this.#result);
  }

  show(item: Item): void {
    if (this.#state === 'busy') return;
    const { message, text, actions } = item.describe();
    this.#state = 'ready';
    this.root.setAttribute('aria-label', message);
    setText(this.#message, message);
    setText(this.#text, text);
    this.#text.hidden = text === '';
    const before = this.#actions;
    this.#actions = [
      ...actions,
      ...(text === '' ? [] : [{ label: this.#texts.copy, run: () => this.#copy(text), isHarmless: true }]),
      { label: this.#texts.dismiss, run: item.dismiss },
    ];
    if (before.length === this.#actions.length && before.every(({ label }, at) => label === this.#actions[at]!.label))
      return;
    this.#buttons.replaceChildren(...this.#actions.map(({ label }, at) => button(label, () => void this.#run(at))));
  }

  async #run(at: number): Promise<void> {
    const { run, isHarmless } = this.#actions[at]!;
    if (this.#state !== 'ready') return;
    this.#state = 'busy';
    setText(this.#result, '');
    try {
      await run();
      this.#state = isHarmless ? 'ready' : 'done';
    } catch (error) {
      setText(this.#result, error instanceof Error ? error.message : String(error));
      this.#state = 'ready';
    }
  }

  async #copy(text: string): Promise<void> {
    try {
      await navigator.clipboard.writeText(text);
    } catch {
      // A page on plain HTTP has no `clipboard`. If this fails too, the text is selected for the user to copy.
      getSelection()?.selectAllChildren(this.#text);
      if (!document.execCommand('copy')) return;
    }
    setText(this.#result, this.#texts.copied);
  }
}
