// Runs the logbook on this laptop, as a member of the cluster, and reads commands from the terminal.
import { existsSync, mkdirSync, renameSync } from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { createInterface } from 'node:readline';
import { parseArgs } from 'node:util';
import { generateKey, loadKey, open, saveKey } from 'hearsay';
import { openLogbook } from './logbook.js';

const { values: flags } = parseArgs({
  options: {
    new: { type: 'boolean' },
    lan: { type: 'boolean' },
    swarm: { type: 'boolean' },
    bootstrap: { type: 'string' }, // host:port of your own DHT node, for --swarm on a closed network
    name: { type: 'string' },
    'cluster-id': { type: 'string' },
    rejoin: { type: 'boolean' },
    dir: { type: 'string', default: '.hearsay' },
    port: { type: 'string', default: '7717' },
  },
});

// The first laptop makes the cluster key. The others are given it once.
const keyFile = join(flags.dir, 'cluster.key');
const givenKey = loadKey({ env: process.env });
const key = givenKey ?? (existsSync(keyFile) ? loadKey({ file: keyFile }) : flags.new && generateKey());
if (!key) {
  console.error(
    'Pass --new on the first laptop. On the others, set HEARSAY_KEY to the key that `hearsay invite` prints.',
  );
  process.exit(2);
}

const [host, port] = flags.bootstrap?.split(':') ?? [];
const store = await open({
  dir: flags.dir,
  name: flags.name,
  key,
  cluster: flags['cluster-id'],
  rejoin: flags.rejoin,
  listen: { port: Number(flags.port), host: flags.lan ? '0.0.0.0' : '127.0.0.1' },
  discovery: flags.lan ? 'lan' : 'none',
  swarm: flags.swarm && (host ? { bootstrap: [{ host, port: Number(port) }] } : true),
});
// Of two keys, either may be the wrong one, so the earlier one is kept too.
if (existsSync(keyFile) && loadKey({ file: keyFile }).text() !== key.text()) {
  const kept = `${keyFile}.${Date.now()}`;
  renameSync(keyFile, kept);
  console.error(`HEARSAY_KEY replaces this laptop's key. The earlier key is now in ${kept}.`);
}
if (!existsSync(keyFile)) saveKey(keyFile, key);
const logbook = await openLogbook(store);

/** Rows are shown by the end of their id, which stays the same when other laptops add rows. */
const labelOf = (id) => id.slice(-4);

function idOf(label) {
  const found = logbook.sightings.get().filter(({ id }) => id === label || labelOf(id) === label);
  if (found.length !== 1) throw new Error(`${found.length} sightings have the label ${label}.`);
  return found[0].id;
}

const commands = {
  see: (site, ...species) => logbook.see(site, species.join(' ')),
  again: (label) => logbook.seeAgain(idOf(label)),
  remove: (label) => logbook.remove(idOf(label)),
  note: (...words) => logbook.note(words.join(' ')),
  async photo(label, ...words) {
    const path = words.join(' ');
    await logbook.addPhoto(idOf(label), new File([await readFile(path)], basename(path)));
  },
  async save(label) {
    mkdirSync('photos', { recursive: true });
    for (const { key, name } of await logbook.photosOf(idOf(label))) {
      const path = join('photos', `${labelOf(key)}-${basename(name)}`);
      await writeFile(path, (await logbook.readPhoto(key)).stream());
      console.log(`Saved ${path}`);
    }
  },
  async show() {
    for (const { id, site, species, count } of logbook.sightings.get())
      console.log(`${labelOf(id)}  ${site}  ${count} × ${species}  photos: ${(await logbook.photosOf(id)).length}`);
    console.log('Journal:');
    console.log(logbook.journal.value.text);
  },
};

const help = `Commands: see SITE SPECIES, again LABEL, remove LABEL, note TEXT, photo LABEL FILE, save LABEL, show, quit
Sites: ${logbook.sites.ids.get().join(', ')}`;
console.log(help);

// In a terminal, Ctrl-C ends this loop too.
const lines = createInterface({ input: process.stdin, output: process.stdout });
for await (const line of lines) {
  const [name, ...words] = line.trim().split(/\s+/);
  if (name === 'quit') break;
  try {
    if (Object.hasOwn(commands, name)) await commands[name](...words);
    else console.log(help);
  } catch (error) {
    console.log(error.message);
  }
}
lines.close();
logbook.journal.close();
await store.close();
