/** What only a page that is opened with `journal` needs. `open` loads it on demand. */
import { journalOf } from '../../core/inspect/journal.ts';
import { LeafRole } from '../../core/replica/leaf-role.ts';
import type { RoleMaker } from '../../core/replica/role.ts';

export const roleWithJournal: RoleMaker = (parts) => new LeafRole(parts, journalOf(parts));
