// Made by scripts/codegen.mjs. Do not edit.
import * as bare from "../bare.ts";
import { bounds } from "../bounds.ts";
import * as scalars from "../scalars.ts";

/**
 * At most 1 MiB.
 */
export type Bytes = scalars.Bytes

export const readBytes = scalars.readBytes

export const writeBytes = scalars.writeBytes

/**
 * 32 hex digits.
 */
export type LeaseId = scalars.LeaseId

export const readLeaseId = scalars.readLeaseId

export const writeLeaseId = scalars.writeLeaseId

function read0(bc: bare.ByteCursor): Bytes | null {
    return bare.readBool(bc) ? readBytes(bc) : null
}

function write0(bc: bare.ByteCursor, x: Bytes | null): void {
    bare.writeBool(bc, x != null)
    if (x != null) {
        writeBytes(bc, x)
    }
}

function read1(bc: bare.ByteCursor): LeaseId | null {
    return bare.readBool(bc) ? readLeaseId(bc) : null
}

function write1(bc: bare.ByteCursor, x: LeaseId | null): void {
    bare.writeBool(bc, x != null)
    if (x != null) {
        writeLeaseId(bc, x)
    }
}

/**
 * What a key had when it was deleted. No value: it is among the change's PreviousStates, or was too large to be kept.
 */
export type DeletedState = {
    readonly value: Bytes | null
    readonly lease: LeaseId | null
}

export function readDeletedState(bc: bare.ByteCursor): DeletedState {
    return {
        value: read0(bc),
        lease: read1(bc),
    }
}

export function writeDeletedState(bc: bare.ByteCursor, x: DeletedState): void {
    write0(bc, x.value)
    write1(bc, x.lease)
}

/**
 * One for each write of a tombstone.
 */
export type DeletedStates = readonly DeletedState[]

export function readDeletedStates(bc: bare.ByteCursor): DeletedStates {
    const len = bare.readLength(bc, bounds.DeletedStates)
    if (len === 0) {
        return []
    }
    const result = [readDeletedState(bc)]
    for (let i = 1; i < len; i++) {
        result[i] = readDeletedState(bc)
    }
    return result
}

export function writeDeletedStates(bc: bare.ByteCursor, x: DeletedStates): void {
    bare.writeLength(bc, x.length, bounds.DeletedStates)
    for (let i = 0; i < x.length; i++) {
        writeDeletedState(bc, x[i]!)
    }
}

/**
 * A change is the byte 3, the Change of records-v1.bare, this, and with `hasPrevious` the PreviousStates of previous-v1.bare.
 */
export type ChangeDetails = {
    readonly atMs: number
    readonly deleted: DeletedStates
    readonly hasPrevious: boolean
}

export function readChangeDetails(bc: bare.ByteCursor): ChangeDetails {
    return {
        atMs: bare.readUintSafe(bc),
        deleted: readDeletedStates(bc),
        hasPrevious: bare.readBool(bc),
    }
}

export function writeChangeDetails(bc: bare.ByteCursor, x: ChangeDetails): void {
    bare.writeUintSafe(bc, x.atMs)
    writeDeletedStates(bc, x.deleted)
    bare.writeBool(bc, x.hasPrevious)
}
