// Made by scripts/codegen.mjs. Do not edit.
import * as bare from "../bare.ts";
import { bounds } from "../bounds.ts";
import * as scalars from "../scalars.ts";

/**
 * As in inspect-v1.bare.
 */
export type StateName = scalars.StateName

export const readStateName = scalars.readStateName

export const writeStateName = scalars.writeStateName

export type StateNames = readonly StateName[]

export function readStateNames(bc: bare.ByteCursor): StateNames {
    const len = bare.readLength(bc, bounds.StateNames)
    if (len === 0) {
        return []
    }
    const result = [readStateName(bc)]
    for (let i = 1; i < len; i++) {
        result[i] = readStateName(bc)
    }
    return result
}

export function writeStateNames(bc: bare.ByteCursor, x: StateNames): void {
    bare.writeLength(bc, x.length, bounds.StateNames)
    for (let i = 0; i < x.length; i++) {
        writeStateName(bc, x[i]!)
    }
}

/**
 * The byte 1 and this. `names`: the first few replicated records that were found lost.
 */
export type LossRecord = {
    readonly suspendsVoting: boolean
    readonly names: StateNames
}

export function readLossRecord(bc: bare.ByteCursor): LossRecord {
    return {
        suspendsVoting: bare.readBool(bc),
        names: readStateNames(bc),
    }
}

export function writeLossRecord(bc: bare.ByteCursor, x: LossRecord): void {
    bare.writeBool(bc, x.suspendsVoting)
    writeStateNames(bc, x.names)
}
