export interface Session {
  /** The id in the user's token. */
  readonly user: string;
  /** What the others see. It proves nothing. */
  readonly name: string;
}

export interface Auth {
  /** Returns who is signed in on this device, also offline. It first completes a sign-in that has just returned. */
  session(): Promise<Session | null>;
  /** Loads another page. A provider does not use `name`. */
  signIn(name: string): Promise<void>;
  signOut(): Promise<void>;
  /** Returns null if the user must sign in again, and throws if the provider cannot be reached. */
  readonly getToken: () => Promise<string | null>;
}
