/** The part of the Standard Schema interface (version 1) that collections use. zod, valibot and arktype implement it. */

export interface Validator<In = unknown, Out = In> {
  readonly '~standard': {
    readonly version: 1;
    readonly vendor: string;
    readonly validate: (value: unknown) => ValidationResult<Out> | Promise<ValidationResult<Out>>;
    /** Exists only for type inference. */
    readonly types?: { readonly input: In; readonly output: Out } | undefined;
  };
}

export type ValidationResult<Out> =
  | { readonly value: Out; readonly issues?: undefined }
  | { readonly issues: readonly { readonly message: string; readonly path?: readonly PathPart[] | undefined }[] };

type PathPart = PropertyKey | { readonly key: PropertyKey };

export type InputOf<V extends Validator> = NonNullable<V['~standard']['types']>['input'];
export type OutputOf<V extends Validator> = NonNullable<V['~standard']['types']>['output'];
