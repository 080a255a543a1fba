/** Asks a member which of a page's cached files it lacks the contents of, as after a restore from a backup. */
import { type ContentsId, descriptionsAmong, type FileDescription, groupOf } from '../../core/protocol/files.ts';
import type { SpaceApi } from '../../api/store/space/space-api.ts';
import type { Members, Wait } from './members.ts';
import { idOf } from './upload.ts';

/** A file that the store lists, as the winner of its key or as a conflict. */
export interface ListedFile {
  readonly key: string;
  readonly description: FileDescription;
}

export function listedFile(store: SpaceApi, key: string, file: string): ListedFile | undefined {
  const description = descriptionsAmong(store.register(key).conflicts()).find((each) => each.file === file);
  return description && { key, description };
}

const idOfListed = ({ key, description }: ListedFile): ContentsId => idOf(key, description);

/** Takes one request for up to 256 files. Throws like `Members.attempt`. */
export async function missingAmong(members: Members, files: readonly ListedFile[], wait: Wait): Promise<ListedFile[]> {
  const found: ListedFile[] = [];
  for (let rest = files; rest.length > 0; ) {
    const group = groupOf(rest, idOfListed);
    rest = rest.slice(group.length);
    const [first, ...others] = group.map(idOfListed) as [ContentsId, ...ContentsId[]];
    const { missing } = await members.attempt(first.key, wait, (ask) => ask({ ...first, type: 'missing', others }));
    found.push(...group.filter((_, index) => missing?.[index] === true));
  }
  return found;
}
