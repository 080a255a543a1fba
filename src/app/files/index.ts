/** `hearsay/files`: photos, PDFs and other files of up to 100 MiB. See docs/apps/FILES.md. */
export { FILE_BYTES_MAX, type FileDescription } from '../../core/protocol/files.ts';
export {
  type Files,
  type FilesOptions,
  filesOf,
  type Progress,
  type PutOptions,
  type ReadOptions,
  type TransferOptions,
} from './files.ts';
export type { FileInfo } from './file-info.ts';
