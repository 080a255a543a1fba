/**
 * The notice's looks. `:where` has no specificity, so any rule of the app wins. A constructed sheet needs no `unsafe-inline` in
 * the page's Content-Security-Policy.
 */
const CSS = `
:where(.hearsay-notice) {
  position: fixed; inset: auto 1rem 1rem auto; z-index: 1000; box-sizing: border-box;
  max-width: min(26rem, 100% - 2rem); max-height: 45vh; padding: 0 1rem; overflow-y: auto; overflow-wrap: anywhere;
  border: 1px solid GrayText; border-inline-start: 4px solid #e8590c; border-radius: 0.5rem; box-shadow: 0 2px 12px #0004;
  background: Canvas; color: CanvasText; font-size: 0.875rem; line-height: 1.4;
}
:where(.hearsay-notice-heading) { padding: 0.75rem 0; font-weight: 600; cursor: pointer; }
:where(.hearsay-notice-item, .hearsay-notice-footer) { padding: 0.75rem 0; border-top: 1px solid #8884; }
:where(.hearsay-notice-text) {
  max-height: 7em; margin-top: 0.5rem; padding: 0.375rem 0.5rem; overflow-y: auto;
  border-radius: 0.25rem; background: #8882; white-space: pre-wrap;
}
:where(.hearsay-notice-actions, .hearsay-notice-footer) { display: flex; flex-wrap: wrap; align-items: center; gap: 0.5rem; }
:where(.hearsay-notice-actions, .hearsay-notice-result:not(:empty)) { margin-top: 0.5rem; }
:where(.hearsay-notice button) {
  min-height: 2.25rem; padding: 0 0.75rem; border: 1px solid GrayText; border-radius: 0.375rem;
  background: none; color: inherit; font: inherit; cursor: pointer;
}
:where(.hearsay-notice [hidden]) { display: none; }
@media print { :where(.hearsay-notice) { display: none; } }
`;

let sheet: CSSStyleSheet | undefined;

export function adoptStyles(): void {
  // A simulated DOM, as in an app's tests, has no constructed sheets.
  if (document.adoptedStyleSheets === undefined) return;
  if (sheet === undefined) (sheet = new CSSStyleSheet()).replaceSync(CSS);
  if (!document.adoptedStyleSheets.includes(sheet))
    document.adoptedStyleSheets = [sheet, ...document.adoptedStyleSheets];
}
