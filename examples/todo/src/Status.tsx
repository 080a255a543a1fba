import { useStatus } from 'hearsay/react';
import { describeStatus } from './messages.ts';

export function Status() {
  const { tone, text } = useStatus(describeStatus);
  return (
    <p className={`status ${tone}`} role="status">
      {text}
    </p>
  );
}
