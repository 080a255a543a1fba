/**
 * How a feature attaches if the program enables it by importing its entry point. `hearsay/live` is the only one. It must
 * observe a space from the moment it opens, although `open` has no option for it.
 *
 * The store cannot import the feature, so the feature registers here. Each build has one copy of this module for all
 * its entry points. If a program loads several copies of hearsay, each serves only its own stores.
 */

export interface ImportedFeature {
  /** Called with the `SpaceApi` of each space when the app gets it. Must be idempotent. */
  readonly attach: (space: object) => void;
}

let live: ImportedFeature | undefined;

/**
 * The feature is attached to the spaces that this copy of hearsay opens later. It must attach itself to any other space
 * at its first use.
 */
export function provideLive(feature: ImportedFeature): void {
  live = feature;
}

export function attachImported(space: object): void {
  live?.attach(space);
}
