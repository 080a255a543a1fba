/**
 * The system records of a served web app. They replicate to all members.
 *
 * Each member that serves an app has one record with its *report*: JSON with the app's URL, its certificate and so on
 * (src/api/store/app-server.ts). A report counts only if the member's latest run wrote it. A member that restarts
 * without the app therefore need not delete it.
 *
 * A used invitation has a record, so that no other member accepts it. The record expires a day after the invitation.
 * Known limit: it stays stored after that, because src/core/replica/data/expiry.ts does not remove records of this kind.
 */
import type { Edit, Engine } from '../../../crdts/engine/engine.ts';
import { type Path, SYSTEM } from '../../../crdts/encoding/path.ts';
import { ofKind } from '../../../crdts/records/record.ts';
import { decodeValue, setRegister } from '../../../crdts/types/register.ts';
import type { Identity } from './identity.ts';

export const APP_REPORTS: Path = `${SYSTEM}Wa`;
export const USED_INVITATIONS: Path = `${SYSTEM}Wi`;

/** Allows for wall clocks that differ. */
const MARGIN_MS = 86_400_000;

/** Returns the member's report as unvalidated JSON text, or undefined if it serves no app. Throws `RecordDamaged`. */
export function appReportOf(engine: Engine, identity: Identity, node: string): string | undefined {
  const latest = identity.nodes().get(node)?.runs.at(-1)?.actor;
  const entry = ofKind(engine.read(APP_REPORTS + node).entries, 'live').find(({ actor }) => actor === latest);
  const value = entry && decodeValue(entry.body);
  return typeof value === 'string' ? value : undefined;
}

export const setAppReport = (node: string, json: string): Edit => setRegister(APP_REPORTS + node, json, 0);

/** Throws `RecordDamaged`. */
export const isInvitationUsed = (engine: Engine, id: string): boolean =>
  ofKind(engine.read(USED_INVITATIONS + id).entries, 'live').length > 0;

export const setInvitationUsed = (id: string, expiresMs: number): Edit =>
  setRegister(USED_INVITATIONS + id, true, expiresMs + MARGIN_MS);
