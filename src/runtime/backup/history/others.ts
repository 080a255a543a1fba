/** Reads what the backups in a directory cover, whichever member has taken them. backup-directory.ts lists only a member's own. */
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { type BackupHeader, SCHEDULED_NAME } from '../format.ts';
import { headerIn } from '../reading.ts';

/** Returns the header of each member's last file. Never rejects: what cannot be read is left out. */
export async function lastHeadersIn(dir: string): Promise<BackupHeader[]> {
  const lastNames = new Map<string, string>();
  for (const name of (await readdir(dir).catch((): string[] => [])).sort()) {
    const [, node] = SCHEDULED_NAME.exec(name) ?? [];
    if (node !== undefined) lastNames.set(node, name);
  }
  const headers: BackupHeader[] = [];
  for (const name of lastNames.values()) headers.push(...[await headerIn(join(dir, name)).catch(() => [])].flat());
  return headers;
}
