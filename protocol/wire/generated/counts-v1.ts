// Made by scripts/codegen.mjs. Do not edit.
import * as bare from "../bare.ts";
import { bounds } from "../bounds.ts";
import * as scalars from "../scalars.ts";

/**
 * 32 hex digits.
 */
export type LeaseId = scalars.LeaseId

export const readLeaseId = scalars.readLeaseId

export const writeLeaseId = scalars.writeLeaseId

/**
 * 0: none.
 */
export type MaybeEpoch = scalars.MaybeEpoch

export const readMaybeEpoch = scalars.readMaybeEpoch

export const writeMaybeEpoch = scalars.writeMaybeEpoch

/**
 * At least countedMs have passed since this replica first had the lease with this number of renewals.
 */
export type LeaseCount = {
    readonly lease: LeaseId
    readonly renewals: number
    readonly countedMs: number
}

export function readLeaseCount(bc: bare.ByteCursor): LeaseCount {
    return {
        lease: readLeaseId(bc),
        renewals: bare.readUintSafe(bc),
        countedMs: bare.readUintSafe(bc),
    }
}

export function writeLeaseCount(bc: bare.ByteCursor, x: LeaseCount): void {
    writeLeaseId(bc, x.lease)
    bare.writeUintSafe(bc, x.renewals)
    bare.writeUintSafe(bc, x.countedMs)
}

export type LeaseCounts = readonly LeaseCount[]

export function readLeaseCounts(bc: bare.ByteCursor): LeaseCounts {
    const len = bare.readLength(bc, bounds.LeaseCounts)
    if (len === 0) {
        return []
    }
    const result = [readLeaseCount(bc)]
    for (let i = 1; i < len; i++) {
        result[i] = readLeaseCount(bc)
    }
    return result
}

export function writeLeaseCounts(bc: bare.ByteCursor, x: LeaseCounts): void {
    bare.writeLength(bc, x.length, bounds.LeaseCounts)
    for (let i = 0; i < x.length; i++) {
        writeLeaseCount(bc, x[i]!)
    }
}

/**
 * The byte 1 and this. copiedIn: as in the EndsRecord of the data for which the time was counted.
 */
export type CountsRecord = {
    readonly copiedIn: MaybeEpoch
    readonly counts: LeaseCounts
}

export function readCountsRecord(bc: bare.ByteCursor): CountsRecord {
    return {
        copiedIn: readMaybeEpoch(bc),
        counts: readLeaseCounts(bc),
    }
}

export function writeCountsRecord(bc: bare.ByteCursor, x: CountsRecord): void {
    writeMaybeEpoch(bc, x.copiedIn)
    writeLeaseCounts(bc, x.counts)
}
