/** The supported browsers, for tests that run in each installed one. */
import { findWholeBrowser, Profile } from './browser.ts';
import { findFirefox, Firefox } from './firefox.ts';
import { findWebKit, WebKit } from './webkit.ts';

export const BROWSERS = [
  { name: 'Chromium', command: findWholeBrowser(), Profile },
  { name: 'Firefox', command: findFirefox(), Profile: Firefox },
  { name: 'WebKit', command: findWebKit(), Profile: WebKit },
] as const;
