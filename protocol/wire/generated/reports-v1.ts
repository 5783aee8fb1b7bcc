// Made by scripts/codegen.mjs. Do not edit.
import * as bare from "../bare.ts";
import { bounds } from "../bounds.ts";
import * as scalars from "../scalars.ts";

export type ReplicaId = scalars.ReplicaId

export const readReplicaId = scalars.readReplicaId

export const writeReplicaId = scalars.writeReplicaId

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

/**
 * An epoch that the member has activated, a floor that it has advertised, and the capacity of its store, which is 0 if unknown.
 */
export type MemberReport = {
    readonly replica: ReplicaId
    readonly epoch: number
    readonly floor: Frontier
    readonly capacityBytes: number
}

export function readMemberReport(bc: bare.ByteCursor): MemberReport {
    return {
        replica: readReplicaId(bc),
        epoch: bare.readUintSafe(bc),
        floor: readFrontier(bc),
        capacityBytes: bare.readUintSafe(bc),
    }
}

export function writeMemberReport(bc: bare.ByteCursor, x: MemberReport): void {
    writeReplicaId(bc, x.replica)
    bare.writeUintSafe(bc, x.epoch)
    writeFrontier(bc, x.floor)
    bare.writeUintSafe(bc, x.capacityBytes)
}

export type MemberReports = readonly MemberReport[]

export function readMemberReports(bc: bare.ByteCursor): MemberReports {
    const len = bare.readLength(bc, bounds.MemberReports)
    if (len === 0) {
        return []
    }
    const result = [readMemberReport(bc)]
    for (let i = 1; i < len; i++) {
        result[i] = readMemberReport(bc)
    }
    return result
}

export function writeMemberReports(bc: bare.ByteCursor, x: MemberReports): void {
    bare.writeLength(bc, x.length, bounds.MemberReports)
    for (let i = 0; i < x.length; i++) {
        writeMemberReport(bc, x[i]!)
    }
}

/**
 * The byte 1 and this.
 */
export type ReportsRecord = {
    readonly members: MemberReports
}

export function readReportsRecord(bc: bare.ByteCursor): ReportsRecord {
    return {
        members: readMemberReports(bc),
    }
}

export function writeReportsRecord(bc: bare.ByteCursor, x: ReportsRecord): void {
    writeMemberReports(bc, x.members)
}
