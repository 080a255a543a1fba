/** `hearsay verify`: reads all stored data, reports corruption, and can fetch intact copies from other members. */
import type { VerifyFinding, VerifyProgress, VerifyReport } from '../../src/api/client/index.ts';
import { jsonText } from '../output/controls.ts';
import { EXIT, Failure } from '../output/failure.ts';
import { bytesText, exactCountText, sentence } from '../formats/format.ts';
import { print, printJson, valueCell } from '../output/output.ts';
import { Progress } from '../output/progress.ts';
import { checkHolder, noteLeafSpaces, sourceOf, type NodeOptions } from '../access/source.ts';
import { counted } from '../formats/spaces-text.ts';

export interface VerifyOptions extends NodeOptions {
  readonly dir?: string;
  readonly repair?: boolean;
}

/** The maximum number of findings in the text output. --json has more. */
const FINDINGS_SHOWN = 50;

export async function verify({ json, repair = false, ...options }: VerifyOptions): Promise<void> {
  await using source = await sourceOf(options);
  await noteLeafSpaces(source, options);
  await checkHolder(source, options.space);
  let before: VerifyReport | undefined;
  let report: VerifyReport | undefined;
  {
    using progress = new Progress('verify', 'records');
    // A repair waits for other members and sends no events in the meantime.
    const events = await source.data.events('POST', '/v1/verify', { body: { repair }, waitMs: 120_000 });
    for await (const { event, data } of events) {
      if (event === 'progress') progress.show((data as unknown as VerifyProgress).records);
      if (event === 'repaired') before = data as unknown as VerifyReport;
      if (event === 'report') report = data as unknown as VerifyReport;
    }
  }
  if (report === undefined)
    throw new Failure(EXIT.failed, 'Unreachable', "Verification did not finish. Check the node's log.");
  if (json) {
    await printJson({ ...report, repaired: before?.findings ?? null });
  } else {
    if (before !== undefined) for (const line of findingLines(before)) await print(line);
    if (before !== undefined)
      await print(`${findingsText(before)}. Fetched the copies that other members have. After the repair:`);
    for (const line of findingLines(report)) await print(line);
    for (const line of missingFileLines(report)) await print(line);
    await print(summary(report));
  }
  if (report.isGood) return;
  const corrupt = `${findingsText(report)} in ${exactCountText(report.records)} records.`;
  const { notRepaired } = report;
  throw new Failure(
    EXIT.failed,
    'Damaged',
    notRepaired === undefined ? corrupt : `${corrupt} Not repaired: ${sentence(notRepaired)}`,
    {
      hint:
        'file-unreadable' in report.counts
          ? 'Stop the node and run "hearsay compact --salvage" to copy all readable data to a new file. Other members then send the rest.'
          : repair
            ? 'Connect a member that has the data (see "hearsay status") and try again, or restore a backup.'
            : 'With the node running, fetch the corrupt data from other members: hearsay verify --repair',
    },
  );
}

const findingsText = ({ counts }: VerifyReport): string => {
  const all = Object.values(counts).reduce((sum, each) => sum + each, 0);
  return `${exactCountText(all)} ${all === 1 ? 'finding' : 'findings'}`;
};

function* findingLines({ findings, counts }: VerifyReport): Generator<string> {
  for (const finding of findings.slice(0, FINDINGS_SHOWN))
    yield `${finding.space === undefined ? '' : `space ${jsonText(finding.space)}: `}${placeText(finding)}: ${finding.means} [${finding.what}]`;
  const all = Object.values(counts).reduce((sum, each) => sum + each, 0);
  if (all > FINDINGS_SHOWN) yield `… and ${exactCountText(all - FINDINGS_SHOWN)} more`;
}

function* missingFileLines({ missingFiles }: VerifyReport): Generator<string> {
  if (missingFiles === undefined) return;
  const { count, files } = missingFiles;
  for (const { space, key, size } of files.slice(0, FINDINGS_SHOWN))
    yield `${space === undefined ? '' : `space ${jsonText(space)}: `}file ${jsonText(key)} (${bytesText(size)}): its contents are missing`;
  if (count > FINDINGS_SHOWN) yield `… and ${exactCountText(count - FINDINGS_SHOWN)} more (see --json)`;
  yield `Warning: the contents of ${counted(count, 'file')} are missing. A browser that still has them returns them when it opens the app. ` +
    'Otherwise store each file again with "hearsay files put", or delete it with "hearsay files rm".';
}

function placeText({ key, fields = [], type, element, about, bytes, dot }: VerifyFinding): string {
  const event = dot === undefined ? '' : `, event ${dot}`;
  if (bytes !== undefined) return `bytes ${bytes}${event}`;
  if (about !== undefined) return `${about}${event}`;
  if (typeof key !== 'string') return 'the store';
  const location = [key, ...fields].map(jsonText).join(' › ');
  return `${type ?? ''} ${location}${element === undefined ? '' : ` ${valueCell(element as never)}`}${event}`;
}

const summary = ({ isGood, records, dots, ghosts, bytes, spaces, fingerprint, missingFiles }: VerifyReport): string =>
  `${isGood ? (missingFiles ? 'No corruption found' : 'No problems found') : 'Corruption found'}: ${exactCountText(records)} records (${bytesText(bytes)})${spaces === undefined ? '' : ` with ${counted(spaces, 'space')}`}, ${exactCountText(dots)} events, ` +
  `${exactCountText(ghosts)} of them tombstones; fingerprint ${fingerprint}`;
