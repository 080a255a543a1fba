import { open } from 'hearsay';
import { StoreProvider } from 'hearsay/react';
import { StrictMode } from 'react';
import { createRoot } from 'react-dom/client';
import { App } from './App.tsx';
import { ErrorBoundary } from './ErrorBoundary.tsx';

createRoot(document.getElementById('root')!).render(
  <StrictMode>
    <ErrorBoundary>
      <StoreProvider store={() => open({ name: 'todo', join: [location.origin] })}>
        <App />
      </StoreProvider>
    </ErrorBoundary>
  </StrictMode>,
);
