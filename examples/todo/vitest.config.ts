// Without this file, Vitest would load vite.config.ts, which starts a node.
import { defineConfig } from 'vitest/config';

// A failing story is played many times, to shorten it.
export default defineConfig({ test: { testTimeout: 600_000 } });
