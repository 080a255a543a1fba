/**
 * Copies all that a site has in IndexedDB and `localStorage` out of a page, and into another. The functions run in the
 * page, so they use nothing else of this file.
 */

/** A value that IndexedDB can store, as JSON. Each object is tagged with its class. */
type Encoded = null | boolean | number | string | readonly [type: string, contents?: unknown];

interface Table {
  readonly name: string;
  readonly keyPath: string | string[] | null;
  readonly entries: readonly (readonly [key: Encoded, value: Encoded])[];
}

export interface SiteData {
  readonly localStorage: Readonly<Record<string, string>>;
  readonly databases: readonly { readonly name: string; readonly version: number; readonly tables: readonly Table[] }[];
}

/** Throws for anything that `writeSiteData` would not restore. */
export async function readSiteData(): Promise<SiteData> {
  const answered = <Result>(request: IDBRequest<Result>): Promise<Result> =>
    new Promise((resolve, reject) => {
      request.onsuccess = () => resolve(request.result);
      request.onerror = () => reject(request.error);
    });
  const base64 = (bytes: Uint8Array): string => btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(''));
  const encode = async (value: unknown): Promise<Encoded> => {
    if (value === undefined) return ['undefined'];
    if (value === null || typeof value === 'boolean' || typeof value === 'string') return value;
    if (typeof value === 'number') return Number.isFinite(value) ? value : ['Number', `${value}`];
    if (value instanceof Uint8Array) return ['Uint8Array', base64(value)];
    if (value instanceof ArrayBuffer) return ['ArrayBuffer', base64(new Uint8Array(value))];
    if (Array.isArray(value)) return ['Array', await Promise.all(value.map(encode))];
    if (value.constructor === Object) return ['Object', await encode(Object.entries(value))];
    throw new Error(`Cannot copy a ${value.constructor.name}.`);
  };
  const readTable = async (table: IDBObjectStore): Promise<Table> => {
    const { name, keyPath, autoIncrement, indexNames } = table;
    if (autoIncrement || indexNames.length > 0) throw new Error(`Cannot copy the table ${name}.`);
    const [keys, values] = await Promise.all([answered(table.getAllKeys()), answered(table.getAll())]);
    const entries = keys.map(async (key, i) => [await encode(key), await encode(values[i])] as const);
    return { name, keyPath, entries: await Promise.all(entries) };
  };
  const databases = (await indexedDB.databases()).map(async ({ name = '' }) => {
    const database = await answered(indexedDB.open(name));
    const names = [...database.objectStoreNames];
    const transaction = database.transaction(names);
    const tables = await Promise.all(names.map((table) => readTable(transaction.objectStore(table))));
    database.close();
    return { name, version: database.version, tables };
  });
  return { localStorage: Object.fromEntries(Object.entries(localStorage)), databases: await Promise.all(databases) };
}

export async function writeSiteData(data: SiteData): Promise<void> {
  const bytesOf = (text: string): Uint8Array => Uint8Array.from(atob(text), (char) => char.charCodeAt(0));
  const decoders: Record<string, (contents: never) => unknown> = {
    undefined: () => undefined,
    Number,
    Uint8Array: bytesOf,
    ArrayBuffer: (text: string) => bytesOf(text).buffer,
    Array: (items: Encoded[]) => items.map(decode),
    Object: (entries: Encoded) => Object.fromEntries(decode(entries) as [string, unknown][]),
  };
  const decode = (value: Encoded): unknown => (Array.isArray(value) ? decoders[value[0]]!(value[1] as never) : value);
  for (const [key, value] of Object.entries(data.localStorage)) localStorage.setItem(key, value);
  for (const { name, version, tables } of data.databases) {
    const request = indexedDB.open(name, version);
    request.onupgradeneeded = () => {
      for (const { name: tableName, keyPath, entries } of tables) {
        const table = request.result.createObjectStore(tableName, { keyPath });
        for (const [key, value] of entries)
          table.put(decode(value), keyPath === null ? (decode(key) as IDBValidKey) : undefined);
      }
    };
    await new Promise((resolve, reject) => {
      request.onsuccess = resolve;
      request.onerror = () => reject(request.error);
    });
    request.result.close();
  }
}
