/** The template tag of the console. Interpolated strings become text nodes, so data is never parsed as markup. */
import htm from 'htm';
import { h, type VNode } from 'preact';

// The package declares its default export in a form that TypeScript reads as CommonJS.
const { bind } = htm as unknown as { bind: (create: unknown) => unknown };

export const html = bind.call(htm, h) as (strings: TemplateStringsArray, ...values: unknown[]) => VNode;
