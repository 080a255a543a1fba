/**
 * A service worker that lets the page load offline. Online, files come from the node, so each load gets the latest
 * version. Offline, they come from a cache.
 */
const COPY = 'shopping';

/** How long to wait for the node. Away from home, requests to its address hang instead of failing. */
const PATIENCE_MS = 2_000;

/** Pages that loaded from the cache. They keep using it, so that old and new files are never mixed. */
const fromCopy = new Set();

/** Requests under `v1/` are not cached, because the store keeps its own data. */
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

/** The page sends the URLs that it loaded. The worker caches all of them or none. */
self.addEventListener('message', (event) => {
  // A page that loaded from the cache would report an outdated list.
  if (!fromCopy.has(event.source.id)) event.waitUntil(copyAll(event.data).catch(() => {}));
});

async function copyAll(urls) {
  const files = new Set(urls.filter((url) => isOfApp(new URL(url))));
  const copy = await caches.open(COPY);
  await copy.addAll([...files]);
  for (const old of await copy.keys()) if (!files.has(old.url)) await copy.delete(old);
}
