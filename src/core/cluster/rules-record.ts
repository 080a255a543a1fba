/**
 * The system record which says whether the cluster has write rules. Without it, a member that was started without the
 * rules could not tell that from a cluster that has none, and would accept any write.
 *
 * It is in the default space and holds for all spaces. Backups have it, and it reaches no leaf. If members disagree, the
 * cluster has rules. While nobody has written it, a schema that rules have published says the same.
 */
import type { Edit, Engine } from '../../../crdts/engine/engine.ts';
import { type Path, SYSTEM } from '../../../crdts/encoding/path.ts';
import { hasCode } from '../../../crdts/errors/error.ts';
import { ofKind } from '../../../crdts/records/record.ts';
import { decodeValue, setRegister } from '../../../crdts/types/register.ts';
import { publishedEntry, SCHEMA_PATHS } from '../schema/published.ts';

const RULES: Path = `${SYSTEM}Wr`;

export const concernsRules = (path: Path): boolean => path === RULES || path === SCHEMA_PATHS.rules;

/** Returns whether the cluster has rules, or undefined if nothing says so. A corrupt record counts as true. */
export function rulesRecordIn(engine: Engine): boolean | undefined {
  try {
    const entries = ofKind(engine.read(RULES).entries, 'live');
    if (entries.length > 0) return entries.some(({ body }) => decodeValue(body) !== false);
    return publishedEntry(engine, 'rules') === undefined ? undefined : true;
  } catch (error) {
    if (hasCode(error, ['RecordDamaged', 'Malformed'])) return true;
    throw error;
  }
}

export const setRulesRecord = (hasRules: boolean): Edit => setRegister(RULES, hasRules, 0);
