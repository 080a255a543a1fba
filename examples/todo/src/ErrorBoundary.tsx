import { Component, type ReactNode } from 'react';
import { messageOf } from './messages.ts';

/** Shows an error instead of a blank page, for example if the browser denies storage. */
export class ErrorBoundary extends Component<{ children: ReactNode }, { message?: string }> {
  override state: { message?: string } = {};

  static getDerivedStateFromError(error: unknown) {
    return { message: messageOf(error) };
  }

  override render() {
    if (this.state.message === undefined) return this.props.children;
    return (
      <main role="alert">
        <h1>Something went wrong</h1>
        <p>{this.state.message}</p>
      </main>
    );
  }
}
