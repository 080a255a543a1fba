/**
 * Checks responses against the OpenAPI document that a node serves, with a third-party validator. The check is strict:
 * an undocumented field is an error, although clients must tolerate one.
 */
import { Ajv2020, type ValidateFunction } from 'ajv/dist/2020.js';

export interface Operation {
  readonly method: string;
  /** With names in braces. */
  readonly path: string;
  readonly parameters: readonly Parameter[];
  readonly requestBody?: { readonly content: Readonly<Record<string, { readonly schema: object }>> };
  readonly responses: Readonly<Record<string, { readonly content: Readonly<Record<string, Media>> }>>;
}

export interface Parameter {
  readonly name: string;
  readonly in: 'path' | 'query' | 'header';
  readonly schema?: JsonSchema;
  readonly content?: object;
}

export type JsonSchema = Readonly<Record<string, unknown>>;

interface Media {
  readonly schema: JsonSchema;
  readonly 'x-events'?: Readonly<Record<string, JsonSchema>>;
}

export interface Document {
  readonly paths: Readonly<Record<string, Readonly<Record<string, Omit<Operation, 'method' | 'path'>>>>>;
  readonly components: { readonly schemas: Readonly<Record<string, JsonSchema>> };
}

export interface Answered {
  readonly status: number;
  readonly type: string;
  readonly json: unknown;
}

export class Contract {
  readonly operations: readonly Operation[];
  readonly #ajv = new Ajv2020({ strict: true, strictTypes: false, keywords: ['components'] });
  readonly #compiled = new Map<object, ValidateFunction>();
  readonly #components: object;

  constructor({ paths, components }: Document) {
    this.#components = strictly(components) as object;
    this.operations = Object.entries(paths).flatMap(([path, methods]) =>
      Object.entries(methods).map(([method, each]) => ({
        ...each,
        parameters: each.parameters ?? [],
        method: method.toUpperCase(),
        path,
      })),
    );
  }

  /** The operation that matches a request. */
  operationOf(method: string, url: string): Operation {
    const segments = url.split('?')[0]?.split('/') ?? [];
    const isMatch = ({ path }: Operation): boolean => {
      const parts = path.split('/');
      return parts.length === segments.length && parts.every((part, i) => part.startsWith('{') || part === segments[i]);
    };
    const found = this.operations.find((each) => each.method === method && isMatch(each));
    if (found === undefined) throw new Error(`the document has no ${method} ${url}`);
    return found;
  }

  /** Describes how a response deviates from the document. Undefined if it matches. */
  mismatchOf(operation: Operation, { status, type, json }: Answered): string | undefined {
    const response = operation.responses[status];
    if (response === undefined) return `status ${status} is not in the document: ${JSON.stringify(json)}`;
    const media = response.content[type];
    if (media === undefined) return `content type ${type} is not in the document for status ${status}`;
    return this.#mismatch(media.schema, json);
  }

  mismatchOfEvent(operation: Operation, event: string, data: unknown): string | undefined {
    const schema = operation.responses['200']?.content['text/event-stream']?.['x-events']?.[event];
    return schema === undefined ? `the event ${event} is not in the document` : this.#mismatch(schema, data);
  }

  #mismatch(schema: JsonSchema, json: unknown): string | undefined {
    let validate = this.#compiled.get(schema);
    if (validate === undefined) {
      validate = this.#ajv.compile({ ...(strictly(schema) as object), components: this.#components });
      this.#compiled.set(schema, validate);
    }
    if (validate(json)) return undefined;
    return `${this.#ajv.errorsText(validate.errors)} in ${JSON.stringify(json)}`;
  }
}

/** The same schema, which allows no field that it does not name. */
function strictly(schema: unknown): unknown {
  if (Array.isArray(schema)) return schema.map(strictly);
  if (typeof schema !== 'object' || schema === null) return schema;
  const copy = Object.fromEntries(Object.entries(schema).map(([name, each]) => [name, strictly(each)]));
  // A part of `allOf` names only some of the fields: it has no type.
  const isWhole = copy['type'] === 'object' && copy['properties'] !== undefined;
  return isWhole && copy['additionalProperties'] === undefined ? { ...copy, additionalProperties: false } : copy;
}
