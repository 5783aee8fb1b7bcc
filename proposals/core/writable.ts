/**
 * A module's mutable view of its own state. Other modules get the readonly type, so each field has
 * one writer.
 */
export type Writable<T> = { -readonly [Field in keyof T]: T[Field] };
