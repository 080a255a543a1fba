/**
 * Lets the page load without a network: the browser asks this worker for its files. With a network they come from the node, so that
 * a new version is there at the next load; without one, from a copy.
 */
const COPY = 'shopping';

/** ms for the node to answer. Away from home its address leads nowhere, and nobody says so. */
const PATIENCE_MS = 2_000;

/** Loads that began with the copy go on with it: old and new files are never mixed. */
const fromCopy = new Set();

/** `v1/` is the store itself, which has its own copy of everything. */
const API = new URL('v1/', location.href).pathname;
const isOfApp = ({ origin, pathname }) => origin === location.origin && !pathname.startsWith(API);

self.addEventListener('install', () => self.skipWaiting());

self.addEventListener('fetch', (event) => {
  const { request, clientId, resultingClientId } = event;
  if (request.method !== 'GET' || !isOfApp(new URL(request.url))) return;
  event.respondWith(request.mode === 'navigate' ? page(request, resultingClientId) : file(request, clientId));
});

async function page(request, client) {
  const copy = await caches.match('./');
  if (copy === undefined) return fetch(request);
  const late = new Promise((resolve) => setTimeout(resolve, PATIENCE_MS));
  const response = await Promise.race([fetch(request).catch(() => undefined), late]);
  if (response?.ok) return response;
  fromCopy.add(client);
  return copy;
}

async function file(request, client) {
  const copy = await caches.match(request);
  if (copy !== undefined && fromCopy.has(client)) return copy;
  return fetch(request).catch((error) => copy ?? Promise.reject(error));
}

/** The page says what it has loaded. That is copied: all of it, or nothing. */
self.addEventListener('message', (event) => {
  // A page that came from the copy knows the files of then.
  if (!fromCopy.has(event.source.id)) event.waitUntil(copyAll(event.data).catch(() => {}));
});

async function copyAll(urls) {
  const files = new Set(urls.filter((url) => isOfApp(new URL(url))));
  const copy = await caches.open(COPY);
  await copy.addAll([...files]);
  for (const old of await copy.keys()) if (!files.has(old.url)) await copy.delete(old);
}
