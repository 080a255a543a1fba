/**
 * Runs the shipped `hearsay` command many times in one process, for cli-process.ts. A start of Node and the bundle costs 0.2 s of CPU,
 * which is far more than most commands need.
 *
 * Each message has one command's arguments, environment and directory. The entry file is evaluated again for each, and its
 * chunks stay loaded. A command has ended when a process would exit: when the event loop is empty. Both output streams then get a
 * line with the marker and the exit code. If a command crashes or calls `process.exit`, this process ends as usual.
 */
import { globalAgent as httpAgent } from 'node:http';
import { globalAgent as httpsAgent } from 'node:https';
import { pathToFileURL } from 'node:url';

const [, , program, marker] = process.argv;
const home = process.cwd();
let count = 0;

/** Returns a function that removes the listeners that were added meanwhile. */
function watchListeners(emitter) {
  const earlier = new Set(emitter.eventNames().flatMap((name) => emitter.listeners(name)));
  return () => {
    for (const name of emitter.eventNames())
      for (const listener of emitter.listeners(name)) if (!earlier.has(listener)) emitter.off(name, listener);
  };
}

process.on('message', ({ args, env, cwd = home }) => {
  const restores = [process, process.stdout, process.stderr].map(watchListeners);
  process.argv = [process.execPath, program, ...args];
  for (const name of Object.keys(process.env)) delete process.env[name];
  Object.assign(process.env, env);
  process.chdir(cwd);

  let hasReturned = false;
  process.once('beforeExit', () => {
    // Node's exit code for an entry file that never finishes.
    if (!hasReturned) process.exit(13);
    const end = `${marker} ${process.exitCode ?? 0}\n`;
    process.exitCode = undefined;
    process.chdir(home);
    for (const restore of restores) restore();
    for (const agent of [httpAgent, httpsAgent]) agent.destroy();
    process.channel?.ref();
    process.stdout.write(end);
    process.stderr.write(end);
  });
  process.channel.unref();
  void import(`${pathToFileURL(program).href}?${count++}`).then(() => (hasReturned = true));
});
