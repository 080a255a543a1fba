/** The routes of files: upload, download, list and delete. */
import { HearsayError } from '../../../../crdts/errors/error.ts';
import {
  defaultNameOf,
  descriptionIn,
  FILE_BYTES_MAX,
  fileTooLarge,
  LABEL_CHARS_MAX,
} from '../../../core/protocol/files.ts';
import { ANY_BYTES } from '../../../platform/system/media-types.ts';
import { fileAnswer } from '../data/file-answer.ts';
import { limitOf, PAGE_PARAMETERS } from '../data/listing.ts';
import { refuseOnLeaf, storedFilesOf, transferOf } from '../data/transfer.ts';
import { levelOf, TIMEOUT_PARAMETER, WRITE_PARAMETERS, waitingOf, writing } from '../consistency-options.ts';
import { invalidRequest } from '../request.ts';
import { type Answer, type Call, json, type Route } from '../route.ts';
import { BOOLEAN, COUNT, ID, list, object, orNull, TEXT } from '../schema.ts';

const FILE_FIELDS = { key: TEXT, file: ID, name: TEXT, type: TEXT, size: COUNT, hash: TEXT, storedMs: COUNT };
const FILE = object(FILE_FIELDS, { title: 'File', description: '`file` identifies this version, and is its ETag.' });
const LABEL = { ...TEXT, maxLength: LABEL_CHARS_MAX };

const QUORUM = { w: WRITE_PARAMETERS.w, ...TIMEOUT_PARAMETER };
const KEY_CODES = ['InvalidValue', 'PathTooLong', 'RecordDamaged'];
const WRITE_CODES = [
  ...KEY_CODES,
  'Leaving',
  'QuorumImpossible',
  'QuorumNotReached',
  'StorageFull',
  'StorageReadOnly',
  'WriteRefused',
];

const header = (description: string) => ({ schema: TEXT, description });

export const FILE_ROUTES: readonly Route[] = [
  {
    method: 'GET',
    path: '/v1/files',
    summary: 'List a page of files; a page may be empty and still have a `next`',
    needs: 'read',
    query: { prefix: { schema: TEXT, description: 'Only keys that begin with this prefix.' }, ...PAGE_PARAMETERS },
    answer: json(object({ items: list(FILE), next: orNull(TEXT) })),
    codes: KEY_CODES,
    handle: listFiles,
  },
  {
    method: 'GET',
    path: '/v1/files/{key}',
    /**
     * The ETag is the `file` id of this version.
     *
     * - **Ranges.** One range gives 206, or `RangeInvalid` (416) if it starts after the end. Several ranges give the
     *   whole file.
     * - **Browsers.** A file is always an attachment, with `Content-Security-Policy: sandbox`. HTML, XML, SVG, scripts
     *   and style sheets are sent as `application/octet-stream`.
     * - **A leaf** lists and deletes files, but has no contents (`FileUnavailable`).
     */
    summary: 'Download a file, or one range of it; HEAD returns only the headers',
    needs: 'read',
    headers: {
      range: header('One range of bytes: `bytes=0-99`, `bytes=100-` or `bytes=-100`.'),
      'if-range': header('An ETag. If the file has another, the range is ignored.'),
      'if-match': header('ETags. If the file has another, the request fails.'),
      'if-none-match': header('ETags. If the file has one of them, the response is 304.'),
    },
    answer: { type: 'bytes', media: '*/*', description: 'The contents, as an attachment.', hasRanges: true },
    codes: [
      ...KEY_CODES,
      'FileChanged',
      'FileCorrupt',
      'FileUnavailable',
      'NotFound',
      'OutsideInterests',
      'RangeInvalid',
    ],
    handle: getFile,
  },
  {
    method: 'PUT',
    path: '/v1/files/{key}',
    /**
     * The body is the [file](docs/apps/FILES.md) itself, not a form. The node stores nothing until the whole body has
     * arrived, and then applies the write rules and the quota. `w` counts the members that have all contents.
     *
     * ```text
     * curl -T menu.pdf -H 'content-type: application/pdf' localhost:7717/v1/files/docs/menu
     * ```
     */
    summary: 'Store the body as a file, replacing any earlier one',
    needs: 'write',
    query: {
      name: { schema: LABEL, description: 'Default: the part of the key after its last slash.' },
      type: { schema: LABEL, description: 'The media type. Default: the content type of the request.' },
      ...QUORUM,
    },
    headers: { 'content-type': header('The media type of the file.') },
    hasUpload: true,
    answer: json(object({ ...FILE_FIELDS, 'acknowledged?': list(ID) })),
    codes: [...WRITE_CODES, 'FileTooLarge', 'FileUnavailable'],
    handle: putFile,
  },
  {
    method: 'DELETE',
    path: '/v1/files/{key}',
    summary: 'Delete a file; other values under the key stay',
    needs: 'write',
    query: QUORUM,
    answer: json(object({ key: TEXT, isDeleted: BOOLEAN, 'acknowledged?': list(ID) })),
    codes: [...WRITE_CODES, 'OutsideInterests'],
    handle: deleteFile,
  },
];

/** A page ends after this long, because most keys under the prefix may hold no file. */
const PAGE_MS = 20;

function listFiles({ store, query }: Call): Answer {
  const [limit, untilMs] = [limitOf(query), performance.now() + PAGE_MS];
  const items: object[] = [];
  let last: string | undefined;
  for (const key of store.keys(query.text('prefix') ?? '', { after: query.text('after') })) {
    if (last !== undefined && (items.length === limit || performance.now() > untilMs))
      return { json: { items, next: last } };
    last = key;
    const description = descriptionIn(store.key(key).register().get());
    if (description !== undefined) items.push({ key, ...description });
  }
  return { json: { items, next: null } };
}

function getFile(call: Call): Answer {
  const { store, part: key } = call;
  const description = descriptionIn(store.key(key).register().get());
  if (description === undefined)
    throw new HearsayError('NotFound', `The key ${JSON.stringify(key)} holds no file.`, { key });
  return fileAnswer(call, description, () => storedFilesOf(store)?.contentsOf(key, description) ?? refuseOnLeaf());
}

/** What curl sends unless it is told a type. */
const FORM = 'application/x-www-form-urlencoded';

async function putFile(call: Call): Promise<Answer> {
  const { store, part: key, query, headers, caller, upload } = call;
  const transfer = transferOf(store);
  if (upload === undefined) throw invalidRequest('An upload needs an HTTP connection.');
  const sentType = headers['content-type']?.toString() ?? '';
  if (/^multipart\/form-data/i.test(sentType) && !query.has('type'))
    throw invalidRequest('Send the file itself as the body, not a form.');
  const name = query.text('name') ?? defaultNameOf(key);
  const type = query.text('type') ?? ([FORM, ANY_BYTES].includes(sentType) ? '' : sentType);
  if (Math.max(name.length, type.length) > LABEL_CHARS_MAX)
    throw invalidRequest(`The name and the type of a file may have at most ${LABEL_CHARS_MAX} characters each.`);
  if (Number(headers['content-length'] ?? 0) > FILE_BYTES_MAX) throw fileTooLarge();
  const w = levelOf(query, 'w') ?? transfer.w;
  if (w !== undefined) transfer.node.quorum.requiredCopies(w, 'w');
  const waiting = waitingOf(call);
  const description = await transfer.put(key, { name, type }, upload(), {
    asker: caller.token,
    signal: waiting.signal,
  });
  const replication = w === undefined ? undefined : await transfer.replicated({ copies: w, ...waiting });
  return { json: { key, ...description, ...(replication && { acknowledged: replication.acknowledged }) } };
}

function deleteFile(call: Call): Promise<Answer> {
  const { part: key, query } = call;
  return writing(call, async (places) => {
    const register = places.key(key).register();
    if (descriptionIn(register.get()) === undefined) return { key, isDeleted: false };
    const { acknowledged } = await register.delete();
    return { key, isDeleted: true, ...(query.has('w') && { acknowledged }) };
  });
}
