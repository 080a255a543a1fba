import { useLive, useStore } from 'hearsay/react';
import { useCallback, useEffect, useState } from 'react';
import { type Direction, followKeys, historyOf, travel } from './history.ts';

export function Undo() {
  const history = historyOf(useStore());
  const [canUndo, canRedo] = [useLive(history.canUndo), useLive(history.canRedo)];
  const [message, setMessage] = useState('');
  const go = useCallback((direction: Direction) => setMessage(travel(history, direction)), [history]);
  useEffect(() => followKeys(history, go), [history, go]);
  return (
    <div className="undo">
      <button aria-disabled={!canUndo} onClick={() => go('undo')}>
        Undo
      </button>
      <button aria-disabled={!canRedo} onClick={() => go('redo')}>
        Redo
      </button>
      <p aria-live="polite">{message}</p>
    </div>
  );
}
