/** The bundles that `npm run build` makes after tsc has compiled the library. The one for Node embeds the other two. */
import browser from './bundling/browser.ts';
import webConsole from './bundling/console.ts';
import node from './bundling/node.ts';

export default [browser, webConsole, node];
