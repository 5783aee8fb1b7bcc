// Made by scripts/codegen.mjs. Do not edit.
import * as bare from "../bare.ts";

/**
 * The byte 1 and this. The wall-clock time at which the backup began.
 */
export type BackupRecord = {
    readonly takenAtMs: number
}

export function readBackupRecord(bc: bare.ByteCursor): BackupRecord {
    return {
        takenAtMs: bare.readUintSafe(bc),
    }
}

export function writeBackupRecord(bc: bare.ByteCursor, x: BackupRecord): void {
    bare.writeUintSafe(bc, x.takenAtMs)
}
