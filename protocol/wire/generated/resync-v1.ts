// Made by scripts/codegen.mjs. Do not edit.
import * as bare from "../bare.ts";
import { bounds } from "../bounds.ts";
import * as scalars from "../scalars.ts";

/**
 * At most 4 MiB of UTF-8.
 */
export type Text = scalars.Text

export const readText = scalars.readText

export const writeText = scalars.writeText

export type ReplicaId = scalars.ReplicaId

export const readReplicaId = scalars.readReplicaId

export const writeReplicaId = scalars.writeReplicaId

/**
 * 0: none.
 */
export type MaybeReplicaId = scalars.MaybeReplicaId

export const readMaybeReplicaId = scalars.readMaybeReplicaId

export const writeMaybeReplicaId = scalars.writeMaybeReplicaId

/**
 * As in v1.bare.
 */
export type Column = {
    readonly replica: number
    readonly slot: number
}

export function readColumn(bc: bare.ByteCursor): Column {
    return {
        replica: bare.readUintSafe(bc),
        slot: bare.readUintSafe(bc),
    }
}

export function writeColumn(bc: bare.ByteCursor, x: Column): void {
    bare.writeUintSafe(bc, x.replica)
    bare.writeUintSafe(bc, x.slot)
}

export type Frontier = scalars.Frontier

export const readFrontier = scalars.readFrontier

export const writeFrontier = scalars.writeFrontier

export type Progress = {
    readonly executed: Frontier
    readonly globalFloor: Frontier
}

export function readProgress(bc: bare.ByteCursor): Progress {
    return {
        executed: readFrontier(bc),
        globalFloor: readFrontier(bc),
    }
}

export function writeProgress(bc: bare.ByteCursor, x: Progress): void {
    writeFrontier(bc, x.executed)
    writeFrontier(bc, x.globalFloor)
}

/**
 * Both ends are included.
 */
export type SlotRange = {
    readonly replica: ReplicaId
    readonly from: number
    readonly to: number
}

export function readSlotRange(bc: bare.ByteCursor): SlotRange {
    return {
        replica: readReplicaId(bc),
        from: bare.readUintSafe(bc),
        to: bare.readUintSafe(bc),
    }
}

export function writeSlotRange(bc: bare.ByteCursor, x: SlotRange): void {
    writeReplicaId(bc, x.replica)
    bare.writeUintSafe(bc, x.from)
    bare.writeUintSafe(bc, x.to)
}

export type SlotRanges = readonly SlotRange[]

export function readSlotRanges(bc: bare.ByteCursor): SlotRanges {
    const len = bare.readLength(bc, bounds.SlotRanges)
    if (len === 0) {
        return []
    }
    const result = [readSlotRange(bc)]
    for (let i = 1; i < len; i++) {
        result[i] = readSlotRange(bc)
    }
    return result
}

export function writeSlotRanges(bc: bare.ByteCursor, x: SlotRanges): void {
    bare.writeLength(bc, x.length, bounds.SlotRanges)
    for (let i = 0; i < x.length; i++) {
        writeSlotRange(bc, x[i]!)
    }
}

/**
 * driver: the name of the process that runs the transfer, or "".
 */
export type ResyncTransfer = {
    readonly driver: Text
    readonly source: MaybeReplicaId
    readonly cursor: Text
}

export function readResyncTransfer(bc: bare.ByteCursor): ResyncTransfer {
    return {
        driver: readText(bc),
        source: readMaybeReplicaId(bc),
        cursor: readText(bc),
    }
}

export function writeResyncTransfer(bc: bare.ByteCursor, x: ResyncTransfer): void {
    writeText(bc, x.driver)
    writeMaybeReplicaId(bc, x.source)
    writeText(bc, x.cursor)
}

function read0(bc: bare.ByteCursor): ResyncTransfer | null {
    return bare.readBool(bc) ? readResyncTransfer(bc) : null
}

function write0(bc: bare.ByteCursor, x: ResyncTransfer | null): void {
    bare.writeBool(bc, x != null)
    if (x != null) {
        writeResyncTransfer(bc, x)
    }
}

/**
 * The byte 1 and this.
 */
export type ResyncRecord = {
    readonly transfer: ResyncTransfer | null
    readonly discarded: Progress
    readonly gaps: SlotRanges
}

export function readResyncRecord(bc: bare.ByteCursor): ResyncRecord {
    return {
        transfer: read0(bc),
        discarded: readProgress(bc),
        gaps: readSlotRanges(bc),
    }
}

export function writeResyncRecord(bc: bare.ByteCursor, x: ResyncRecord): void {
    write0(bc, x.transfer)
    writeProgress(bc, x.discarded)
    writeSlotRanges(bc, x.gaps)
}
