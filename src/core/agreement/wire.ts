/**
 * Small codecs from which the agreement messages and stored records are built. Reading throws `Malformed`.
 *
 * Other releases read these bytes, so no encoding here may change. Names are not encoded, only positions. `integer`
 * writes the distance from its `min`, so that bound is a part of the format too.
 */
import { decodeUtf8, encodeUtf8, malformed, Reader, refuseUnless, Writer } from '../../../crdts/encoding/bytes.ts';

export interface Codec<T> {
  readonly write: (writer: Writer, value: T) => void;
  readonly read: (reader: Reader) => T;
}

export type Fields<T> = { readonly [Name in keyof T]-?: Codec<T[Name]> };

export const count: Codec<number> = {
  write: (writer, value) => writer.varint(value),
  read: (reader) => reader.varint(),
};

export const integer = (min: number, max: number): Codec<number> => ({
  write: (writer, value) => writer.varint(value - min),
  read(reader) {
    const value = reader.varint() + min;
    refuseUnless(value <= max, 'an integer out of range');
    return value;
  },
});

export const flag: Codec<boolean> = {
  write: (writer, value) => writer.byte(value ? 1 : 0),
  read(reader) {
    const value = reader.byte();
    refuseUnless(value <= 1, 'a flag');
    return value === 1;
  },
};

/** An id in ASCII. */
export const id: Codec<string> = {
  write: (writer, value) => writer.byteStringBlob(value),
  read(reader) {
    const length = reader.varint();
    refuseUnless(length <= 64, 'an id');
    return reader.byteString(length);
  },
};

export const text = (bytesMax: number): Codec<string> => ({
  write: (writer, value) => writer.blob(encodeUtf8(value)),
  read(reader) {
    const bytes = reader.blob();
    refuseUnless(bytes.length <= bytesMax, 'an overlong text');
    return decodeUtf8(bytes);
  },
});

/** The result is a copy. */
export const blob: Codec<Uint8Array> = {
  write: (writer, value) => writer.blob(value),
  read: (reader) => reader.blobCopy(),
};

export const nullable = <T>(codec: Codec<T>): Codec<T | null> => ({
  write(writer, value) {
    flag.write(writer, value !== null);
    if (value !== null) codec.write(writer, value);
  },
  read: (reader) => (flag.read(reader) ? codec.read(reader) : null),
});

export const list = <T>(codec: Codec<T>, min: number, max: number): Codec<readonly T[]> => ({
  write(writer, values) {
    writer.varint(values.length);
    for (const value of values) codec.write(writer, value);
  },
  read(reader) {
    const length = reader.varint();
    refuseUnless(length >= min && length <= max, 'the length of a list');
    const values: T[] = [];
    while (values.length < length) values.push(codec.read(reader));
    return values;
  },
});

/** Writes the fields in the order in which they are listed. */
export function struct<T>(fields: Fields<T>): Codec<T> {
  const entries = Object.entries(fields) as [keyof T, Codec<T[keyof T]>][];
  return {
    write(writer, value) {
      for (const [name, codec] of entries) codec.write(writer, value[name]);
    },
    read(reader) {
      const value = {} as T;
      for (const [name, codec] of entries) value[name] = codec.read(reader);
      return value;
    },
  };
}

type Cases<T extends { readonly type: string }> = { readonly [Case in T as Case['type']]: Fields<Omit<Case, 'type'>> };

/** A case's position in `cases` is its tag, so new cases go last. */
export function union<T extends { readonly type: string }>(cases: Cases<T>): Codec<T> {
  const types = Object.keys(cases);
  const codecs = Object.values(cases).map((fields) => struct(fields as Fields<Record<string, unknown>>));
  return {
    write(writer, value) {
      const tag = types.indexOf(value.type);
      writer.byte(tag);
      codecs[tag]!.write(writer, value);
    },
    read(reader) {
      const tag = reader.byte();
      const value = codecs[tag]?.read(reader);
      if (value === undefined) throw malformed('an unknown type');
      value['type'] = types[tag];
      return value as T;
    },
  };
}

const shared = new Writer();

export function encode<T>(codec: Codec<T>, value: T): Uint8Array {
  codec.write(shared.reset(), value);
  return shared.finish();
}

export function decode<T>(codec: Codec<T>, bytes: Uint8Array): T {
  const reader = new Reader(bytes);
  const value = codec.read(reader);
  refuseUnless(reader.done, 'trailing bytes');
  return value;
}
