/** The types that the frameworks' fields expose. They name nothing of the DOM, so that a server's code compiles without its types. */

/** An `<input>`, `<textarea>` or `<select>`. */
export interface Control {
  readonly value: string;
  readonly type?: string;
  readonly checked?: boolean;
  readonly validity?: { readonly badInput: boolean };
}

/** What one radio button or checkbox stands for: an item of a set or an array, or else a value of the field. */
export type Option<T> = T extends readonly (infer Item)[] ? Item : T;
