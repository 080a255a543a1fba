/** Writes docs/reference/ERRORS.md from the comments of the type `ErrorCode` and the statuses of the HTTP API. */
import { statusOfCode } from '../../../src/api/http/problem.ts';
import { code, pageOf, sourceOf, tableOf, uncommented } from './page.ts';

const INTRODUCTION = `Every expected error is a \`HearsayError\`. It has a stable \`code\`, \`facts\` (such as the key, a size or a limit) and, if another error caused it, \`cause\`.
Branch on the code, because messages may change. Any other exception is a bug.

The codes are grouped by who usually meets them. A code can also reach another group, so search the whole page for it.
The HTTP column gives the status that the [HTTP API](docs/backend/HTTP-API.md#errors) returns. It is empty or absent if no request ends in the code.`;

/** What holds for all codes of a group. */
const REMARKS: Readonly<Record<string, string>> = {
  'The first twenty':
    'The sign-in reasons [SignedOut and RenewalFailed](docs/apps/SIGN-IN.md#sign-in) appear in `status().signIn.reason`, and are never thrown.',
  '`hearsay/client`': `The client throws \`ClientError\`, a \`HearsayError\` with the node's \`code\` and \`facts\` and the HTTP \`status\`.
For the client's own errors, \`status\` is \`null\`, or that of a proxy's response.
If a request cannot be sent at all, the client contacts no node. It throws a plain \`HearsayError\`, such as \`InvalidValue\`, \`ValueTooDeep\`, \`InvalidAmount\` or \`InvalidRequest\`.
An aborted call throws the signal's reason.`,
  'Command line':
    'Commands report the codes above, and these. See also the [exit codes](docs/inspect/COMMANDS.md#exit-codes).',
  'Between nodes':
    'These codes are never thrown to a caller. They close a link and are counted in `status().counts`. See [PROTOCOL.md](docs/internals/PROTOCOL.md).',
};

export interface Explained {
  readonly name: string;
  /** An audience, and optionally a topic. */
  readonly group: string;
  readonly meaning: string;
  readonly remedy: string;
}

/** The members of `ErrorCode`, in order. Throws if one has no doc comment. */
export function explainedCodes(): Explained[] {
  const [, union = ''] = sourceOf('crdts/errors/error-code.ts').split('export type ErrorCode =');
  const explained: Explained[] = [];
  let group = '';
  for (const [, heading, comment, name = ''] of union.matchAll(
    /^ *\/\/ ([^\n]*)|(?:\/\*\*(.*?)\*\/\s*)?\| '(\w+)'/gms,
  )) {
    if (heading !== undefined) group = heading;
    else if (comment === undefined) throw new Error(`The error code ${name} has no doc comment.`);
    else {
      const [meaning = '', remedy = ''] = uncommented(comment).split(/\s+Remedy: /);
      explained.push({ name, group, meaning, remedy });
    }
  }
  return explained;
}

function statusOf(name: string): string {
  const status = statusOfCode(name);
  return status === 500 && name !== 'Internal' ? '' : String(status);
}

export function errorsPage(): string {
  const explained = explainedCodes();
  const groups = [...new Set(explained.map(({ group }) => group))];
  const blocks = groups.flatMap((group, at) => {
    const [audience = '', topic] = group.split(': ');
    const rows = explained
      .filter((each) => each.group === group)
      .map(({ name, meaning, remedy }) => [code(name), meaning, remedy, statusOf(name)]);
    return [
      groups[at - 1]?.split(': ')[0] !== audience && `## ${audience}`,
      topic && `### ${topic}`,
      REMARKS[topic ?? audience],
      tableOf(['Code', 'What happened', 'What to do', 'HTTP'], rows),
    ];
  });
  return pageOf('Error codes', '`crdts/errors/error-code.ts` and `src/api/http/problem.ts`', [INTRODUCTION, ...blocks]);
}
