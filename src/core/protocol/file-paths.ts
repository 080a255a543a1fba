/** The prefixes of the contents of files and of their headers (src/runtime/files/records.ts). They are stored, and must not change. */
import { type Path, SYSTEM } from '../../../crdts/encoding/path.ts';

export const FILE_CONTENTS: Path = `${SYSTEM}F`;
export const FILE_HEADERS: Path = `${SYSTEM}f`;
