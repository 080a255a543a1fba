/**
 * The token of a node's owner, and the file that holds it. platform/auth/owner.ts shows how a program finds it.
 *
 * It has the form of an admin token, but a random secret. So it works only at this node and until it stops listening,
 * and no change of the cluster key, revocation or restore can lock the owner out.
 *
 * The file stays in the data directory after a stop, which keeps its block for a start on a full disk. A node that has
 * no directory, or cannot write there, uses a temporary one.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { createToken } from '../../../platform/auth/issuer.ts';
import { type ClusterKey, generateKey } from '../../../platform/auth/key.ts';
import { nodePrimitives } from '../../../platform/auth/node-primitives.ts';
import { isOnThisMachine, OWNER_FILE, OWNER_HEADER, ownerProof, readOwnerToken } from '../../../platform/auth/owner.ts';
import type { Logger } from '../../../runtime/node/logger.ts';

export class OwnerToken {
  /** Only this token is made with it. It lets the token open an encrypted connection (sealed.ts). */
  readonly key: ClusterKey = generateKey();
  readonly #text = createToken(this.key, { mode: 'admin', prefixes: [''], expiresMs: null }).text();
  readonly #dir: string | null;
  readonly #logger: Logger;
  #temporaryDir: string | undefined;
  #file: string | undefined;
  #hasEnded = false;

  /** The caller must have locked `dir`, and must call `end`. */
  constructor(dir: string | null, logger: Logger) {
    this.#dir = dir;
    this.#logger = logger;
    if (dir !== null) this.#save();
  }

  /** Compares in constant time. */
  matches(text: string): boolean {
    return !this.#hasEnded && nodePrimitives.isEqual(Buffer.from(text), Buffer.from(this.#text));
  }

  /** Returns the response header for a program on this machine that asks for the file, and otherwise no header. */
  headersFor({ headers, socket }: IncomingMessage): Readonly<Record<string, string>> {
    // A tunnel (sealed.ts) has no local address, and a proxy cannot remove the headers of its requests.
    if (socket.localAddress === undefined) return {};
    if (this.#hasEnded || !headers.connection?.includes(OWNER_HEADER) || !isOnThisMachine(socket)) return {};
    if (this.#file === undefined || readOwnerToken(this.#file) !== this.#text) this.#save();
    if (this.#file === undefined) return {};
    const path = Buffer.from(this.#file).toString('base64url');
    return { [OWNER_HEADER]: `${ownerProof(this.#text, socket, 'node')} ${path}` };
  }

  /** Call it before the ports are released. Idempotent. */
  end(): void {
    this.#hasEnded = true;
    this.#removeTemporary();
  }

  #save(): void {
    this.#removeTemporary();
    try {
      this.#file = this.#savedInDir() ?? this.#write((this.#temporaryDir = mkdtempSync(join(tmpdir(), 'hearsay-'))));
    } catch (error) {
      this.#file = undefined;
      this.#logger.warn({ error }, "cannot save the owner's token; commands need a token of their own");
    }
  }

  #savedInDir(): string | undefined {
    try {
      return this.#dir === null ? undefined : this.#write(this.#dir);
    } catch {
      return undefined;
    }
  }

  /** Creates a new file, because the old one may have been opened to other accounts. */
  #write(dir: string): string {
    const file = resolve(dir, OWNER_FILE);
    rmSync(file, { force: true });
    writeFileSync(file, `${this.#text}\n`, { flag: 'wx', mode: 0o600 });
    return file;
  }

  #removeTemporary(): void {
    if (this.#temporaryDir !== undefined) rmSync(this.#temporaryDir, { recursive: true, force: true });
    this.#temporaryDir = undefined;
  }
}
