import { StoreProvider } from 'hearsay/react';
import { StrictMode } from 'react';
import { createRoot } from 'react-dom/client';
import { App } from './App.tsx';
import { ErrorBoundary } from './ErrorBoundary.tsx';
import { openStore } from './store.ts';
import { Update } from './Update.tsx';

createRoot(document.getElementById('root')!).render(
  <StrictMode>
    <ErrorBoundary>
      <StoreProvider store={openStore}>
        <App />
        <Update />
      </StoreProvider>
    </ErrorBoundary>
  </StrictMode>,
);
