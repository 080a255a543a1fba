/**
 * The template tag of the console. Interpolated strings become text nodes, so data is never parsed as markup. Characters that
 * override the direction of text are shown as escapes, so a name cannot pose as another or reorder the sentence around it.
 */
import htm from 'htm';
import { type ComponentChildren, h, type VNode } from 'preact';

// The package declares its default export in a form that TypeScript reads as CommonJS.
const { bind } = htm as unknown as { bind: (create: unknown) => unknown };

const OVERRIDES = /[\u202a-\u202e\u2066-\u2069]/g;
/** The attributes whose text is shown or read out. */
const SHOWN = ['title', 'aria-label'];

function shown(child: unknown): unknown {
  if (Array.isArray(child)) return child.map(shown);
  return typeof child === 'string'
    ? child.replace(OVERRIDES, (char) => `\\u${char.charCodeAt(0).toString(16)}`)
    : child;
}

function create(type: string, props: Record<string, unknown> | null, ...children: unknown[]): VNode<object> {
  for (const name of SHOWN) if (props?.[name] !== undefined) props[name] = shown(props[name]);
  return h(type, props, ...(shown(children) as ComponentChildren[]));
}

export const html = bind.call(htm, create) as (strings: TemplateStringsArray, ...values: unknown[]) => VNode;
