/** What a client tells a member about its schema when it deletes a row: the collections that the cascade reaches. */
export type Outline = readonly {
  /** With any prefix, such as `user:7/tasks`. */
  readonly name: string;
  readonly retentionMs?: number | undefined;
  readonly documents?: readonly string[];
  readonly files?: readonly string[];
  /** `field` is the stored name, and `collection` the name of the parent. */
  readonly references?: readonly {
    readonly field: string;
    readonly collection: string;
    readonly onDelete: 'cascade' | 'clear';
  }[];
}[];
