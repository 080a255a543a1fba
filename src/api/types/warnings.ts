/** A warning names something that will stop a node or its cluster unless somebody acts (diagnosis/warnings.ts). */

export interface Warning {
  /** Such as `certificate` or `disk`. docs/lan/OPERATIONS.md lists the kinds. A later release may add others. */
  readonly kind: string;
  /** Tells warnings of one kind apart, for example by a member's id. It stays the same while `text` counts down. */
  readonly subject: string;
  /** `bad` if something has already stopped working, or is about to. */
  readonly state: 'warning' | 'bad';
  readonly text: string;
  /** The suggested fix. */
  readonly todo: string;
}

/** What a listening port knows that can lead to a warning. */
export interface PortFacts {
  readonly connectionsMax: number;
  /** Undefined without TLS. */
  readonly tls: TlsFacts | undefined;
}

export interface TlsFacts {
  /** The wall-clock times between which the node's certificate is valid. */
  readonly startsMs: number;
  readonly expiresMs: number;
  /** When the first of its known issuers expires. Infinity if none is known. */
  readonly issuersExpireMs: number;
  /** Why the files on disk cannot replace the certificate in use, or null. */
  readonly renewalFailure: string | null;
}
