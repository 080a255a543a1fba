import { open } from 'hearsay';
import { StoreProvider } from 'hearsay/react';
import { StrictMode } from 'react';
import { createRoot } from 'react-dom/client';
import { App } from './App.tsx';
import { ErrorBoundary } from './ErrorBoundary.tsx';
import { Update } from './Update.tsx';

// `open` redeems an invitation. A link that is pasted into an open tab changes only the fragment, so the page must load again.
addEventListener('hashchange', () => location.hash.includes('invite=') && location.reload());

// The second click of a double click would add another note, or press the button that has moved under the pointer.
const isRepeat = ({ detail, target }: MouseEvent) => detail > 1 && target instanceof HTMLButtonElement;
addEventListener('click', (event) => isRepeat(event) && event.stopPropagation(), { capture: true });

createRoot(document.getElementById('root')!).render(
  <StrictMode>
    <ErrorBoundary>
      <StoreProvider store={() => open({ name: 'notes', appVersion: 1, join: [location.origin] })}>
        <App />
        <Update />
      </StoreProvider>
    </ErrorBoundary>
  </StrictMode>,
);
