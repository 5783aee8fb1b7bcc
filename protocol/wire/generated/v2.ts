// Made by scripts/codegen.mjs. Do not edit.
import * as bare from "../bare.ts";
import { bounds } from "../bounds.ts";
import { readCaching, writeCaching } from "../encoding-cache.ts";
import * as scalars from "../scalars.ts";

/**
 * A datacenter's number, 1 to 8191.
 */
export type ReplicaId = scalars.ReplicaId

export const readReplicaId = scalars.readReplicaId

export const writeReplicaId = scalars.writeReplicaId

/**
 * The same, or 0: a replica without identity yet, or one that the sender does not know.
 */
export type MaybeReplicaId = scalars.MaybeReplicaId

export const readMaybeReplicaId = scalars.readMaybeReplicaId

export const writeMaybeReplicaId = scalars.writeMaybeReplicaId

/**
 * Number of a configuration, from 1.
 */
export type Epoch = scalars.Epoch

export const readEpoch = scalars.readEpoch

export const writeEpoch = scalars.writeEpoch

/**
 * The same, or 0 for none.
 */
export type MaybeEpoch = scalars.MaybeEpoch

export const readMaybeEpoch = scalars.readMaybeEpoch

export const writeMaybeEpoch = scalars.writeMaybeEpoch

/**
 * One instance: whose column, and the slot in it, 1 to 2^40-1. One number in memory, two short ones here.
 */
export type InstanceId = scalars.InstanceId

export const readInstanceId = scalars.readInstanceId

export const writeInstanceId = scalars.writeInstanceId

export type InstanceIds = scalars.InstanceIds

export const readInstanceIds = scalars.readInstanceIds

export const writeInstanceIds = scalars.writeInstanceIds

/**
 * All instances of one column up to this slot.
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

/**
 * Columns ascending by replica, each at most once, slots from 1.
 */
export type Frontier = scalars.Frontier

export const readFrontier = scalars.readFrontier

export const writeFrontier = scalars.writeFrontier

/**
 * The instances that are ordered before or beside one. In normal form, else malformed:
 * explicit ids ascend, each once, none at or below the floor.
 */
export type Deps = scalars.Deps

export const readDeps = scalars.readDeps

export const writeDeps = scalars.writeDeps

/**
 * Ordered by (epoch, counter, replica). Counter 0 is the round of the instance's owner; replica 0 only with counter 0: no ballot.
 */
export type Ballot = scalars.Ballot

export const readBallot = scalars.readBallot

export const writeBallot = scalars.writeBallot

/**
 * The bytes of a value, at most 1 MiB.
 */
export type Bytes = scalars.Bytes

export const readBytes = scalars.readBytes

export const writeBytes = scalars.writeBytes

/**
 * The bytes of a key, at most 1,024. The empty key holds the members.
 */
export type Key = scalars.Key

export const readKey = scalars.readKey

export const writeKey = scalars.writeKey

/**
 * What commands conflict on: 'k' and a key, 'i' and an idempotency key, 'b' and HOUR.BUCKET.
 */
export type Footprint = scalars.Footprint

export const readFootprint = scalars.readFootprint

export const writeFootprint = scalars.writeFootprint

/**
 * Names, addresses, messages, cursors: at most 4 MiB of UTF-8.
 */
export type Text = scalars.Text

export const readText = scalars.readText

export const writeText = scalars.writeText

/**
 * An idempotency key, byte for byte as its HTTP header had it, at most 256.
 */
export type IdempotencyKey = scalars.IdempotencyKey

export const readIdempotencyKey = scalars.readIdempotencyKey

export const writeIdempotencyKey = scalars.writeIdempotencyKey

/**
 * 128 bits: cluster ids, incarnations of disks, digests. Lower-case hex digits in memory.
 */
export type Hex16 = scalars.Hex16

export const readHex16 = scalars.readHex16

export const writeHex16 = scalars.writeHex16

/**
 * The same, or none: the empty string in memory.
 */
export type MaybeHex16 = scalars.MaybeHex16

export const readMaybeHex16 = scalars.readMaybeHex16

export const writeMaybeHex16 = scalars.writeMaybeHex16

/**
 * SHA-256. Lower-case hex digits in memory.
 */
export type Hex32 = scalars.Hex32

export const readHex32 = scalars.readHex32

export const writeHex32 = scalars.writeHex32

/**
 * The same, or none: the empty string in memory.
 */
export type MaybeHex32 = scalars.MaybeHex32

export const readMaybeHex32 = scalars.readMaybeHex32

export const writeMaybeHex32 = scalars.writeMaybeHex32

/**
 * null: an absent key.
 */
export type MaybeBytes = Bytes | null

export function readMaybeBytes(bc: bare.ByteCursor): MaybeBytes {
    return bare.readBool(bc) ? readBytes(bc) : null
}

export function writeMaybeBytes(bc: bare.ByteCursor, x: MaybeBytes): void {
    bare.writeBool(bc, x != null)
    if (x != null) {
        writeBytes(bc, x)
    }
}

export type ExpectedValues = readonly MaybeBytes[]

export function readExpectedValues(bc: bare.ByteCursor): ExpectedValues {
    const len = bare.readLength(bc, bounds.ExpectedValues)
    if (len === 0) {
        return []
    }
    const result = [readMaybeBytes(bc)]
    for (let i = 1; i < len; i++) {
        result[i] = readMaybeBytes(bc)
    }
    return result
}

export function writeExpectedValues(bc: bare.ByteCursor, x: ExpectedValues): void {
    bare.writeLength(bc, x.length, bounds.ExpectedValues)
    for (let i = 0; i < x.length; i++) {
        writeMaybeBytes(bc, x[i]!)
    }
}

/**
 * The current value is one of these.
 */
export type ExpectOneOf = {
    readonly kind: "oneOf"
    readonly values: ExpectedValues
}

export function readExpectOneOf(bc: bare.ByteCursor): ExpectOneOf {
    return {
        kind: "oneOf",
        values: readExpectedValues(bc),
    }
}

export function writeExpectOneOf(bc: bare.ByteCursor, x: ExpectOneOf): void {
    writeExpectedValues(bc, x.values)
}

/**
 * The key is at this version.
 */
export type ExpectVersion = {
    readonly kind: "version"
    readonly version: number
}

export function readExpectVersion(bc: bare.ByteCursor): ExpectVersion {
    return {
        kind: "version",
        version: bare.readUintSafe(bc),
    }
}

export function writeExpectVersion(bc: bare.ByteCursor, x: ExpectVersion): void {
    bare.writeUintSafe(bc, x.version)
}

export type ExpectedVersions = readonly number[]

export function readExpectedVersions(bc: bare.ByteCursor): ExpectedVersions {
    const len = bare.readLength(bc, bounds.ExpectedVersions)
    if (len === 0) {
        return []
    }
    const result = [bare.readUintSafe(bc)]
    for (let i = 1; i < len; i++) {
        result[i] = bare.readUintSafe(bc)
    }
    return result
}

export function writeExpectedVersions(bc: bare.ByteCursor, x: ExpectedVersions): void {
    bare.writeLength(bc, x.length, bounds.ExpectedVersions)
    for (let i = 0; i < x.length; i++) {
        bare.writeUintSafe(bc, x[i]!)
    }
}

/**
 * Whether the key has one of these values, or any value with one of these versions, must be isListed.
 */
export type ExpectListed = {
    readonly kind: "listed"
    readonly isListed: boolean
    readonly values: ExpectedValues
    readonly versions: ExpectedVersions
}

export function readExpectListed(bc: bare.ByteCursor): ExpectListed {
    return {
        kind: "listed",
        isListed: bare.readBool(bc),
        values: readExpectedValues(bc),
        versions: readExpectedVersions(bc),
    }
}

export function writeExpectListed(bc: bare.ByteCursor, x: ExpectListed): void {
    bare.writeBool(bc, x.isListed)
    writeExpectedValues(bc, x.values)
    writeExpectedVersions(bc, x.versions)
}

/**
 * The key is absent or has no lease.
 */
export type ExpectPermanent = { readonly kind: "permanent" }

export type Expectation =
    | ExpectOneOf
    | ExpectVersion
    | ExpectListed
    | ExpectPermanent

export function readExpectation(bc: bare.ByteCursor): Expectation {
    const offset = bc.offset
    const tag = bare.readU8(bc)
    switch (tag) {
        case 0:
            return readExpectOneOf(bc)
        case 1:
            return readExpectVersion(bc)
        case 2:
            return readExpectListed(bc)
        case 3:
            return { kind: "permanent" }
        default: {
            bc.offset = offset
            throw new bare.BareError(offset, "invalid tag")
        }
    }
}

export function writeExpectation(bc: bare.ByteCursor, x: Expectation): void {
    switch (x.kind) {
        case "oneOf": {
            bare.writeU8(bc, 0)
            writeExpectOneOf(bc, x)
            break
        }
        case "version": {
            bare.writeU8(bc, 1)
            writeExpectVersion(bc, x)
            break
        }
        case "listed": {
            bare.writeU8(bc, 2)
            writeExpectListed(bc, x)
            break
        }
        case "permanent": {
            bare.writeU8(bc, 3)
            break
        }
    }
}

/**
 * No value deletes.
 */
export type SetCommand = {
    readonly kind: "set"
    readonly key: Key
    readonly value: MaybeBytes
}

export function readSetCommand(bc: bare.ByteCursor): SetCommand {
    return {
        kind: "set",
        key: readKey(bc),
        value: readMaybeBytes(bc),
    }
}

export function writeSetCommand(bc: bare.ByteCursor, x: SetCommand): void {
    writeKey(bc, x.key)
    writeMaybeBytes(bc, x.value)
}

export type CheckAndSetCommand = {
    readonly kind: "checkAndSet"
    readonly key: Key
    readonly expect: Expectation
    readonly newValue: MaybeBytes
}

export function readCheckAndSetCommand(bc: bare.ByteCursor): CheckAndSetCommand {
    return {
        kind: "checkAndSet",
        key: readKey(bc),
        expect: readExpectation(bc),
        newValue: readMaybeBytes(bc),
    }
}

export function writeCheckAndSetCommand(bc: bare.ByteCursor, x: CheckAndSetCommand): void {
    writeKey(bc, x.key)
    writeExpectation(bc, x.expect)
    writeMaybeBytes(bc, x.newValue)
}

export type DeleteCommand = {
    readonly kind: "delete"
    readonly key: Key
}

export function readDeleteCommand(bc: bare.ByteCursor): DeleteCommand {
    return {
        kind: "delete",
        key: readKey(bc),
    }
}

export function writeDeleteCommand(bc: bare.ByteCursor, x: DeleteCommand): void {
    writeKey(bc, x.key)
}

/**
 * Commutes with other adds of the key.
 */
export type AddCommand = {
    readonly kind: "add"
    readonly key: Key
    readonly delta: bigint
}

export function readAddCommand(bc: bare.ByteCursor): AddCommand {
    return {
        kind: "add",
        key: readKey(bc),
        delta: bare.readI64(bc),
    }
}

export function writeAddCommand(bc: bare.ByteCursor, x: AddCommand): void {
    writeKey(bc, x.key)
    bare.writeI64(bc, x.delta)
}

/**
 * A read ordered by consensus.
 */
export type GetCommand = {
    readonly kind: "get"
    readonly key: Key
}

export function readGetCommand(bc: bare.ByteCursor): GetCommand {
    return {
        kind: "get",
        key: readKey(bc),
    }
}

export function writeGetCommand(bc: bare.ByteCursor, x: GetCommand): void {
    writeKey(bc, x.key)
}

/**
 * 32 hex digits. A footprint may also be 'l' and these digits.
 */
export type LeaseId = scalars.LeaseId

export const readLeaseId = scalars.readLeaseId

export const writeLeaseId = scalars.writeLeaseId

function read0(bc: bare.ByteCursor): Expectation | null {
    return bare.readBool(bc) ? readExpectation(bc) : null
}

function write0(bc: bare.ByteCursor, x: Expectation | null): void {
    bare.writeBool(bc, x != null)
    if (x != null) {
        writeExpectation(bc, x)
    }
}

/**
 * No expectation: as SetCommand. With one: as CheckAndSetCommand.
 */
export type AttachCommand = {
    readonly kind: "attach"
    readonly key: Key
    readonly lease: LeaseId
    readonly expect: Expectation | null
    readonly value: Bytes
}

export function readAttachCommand(bc: bare.ByteCursor): AttachCommand {
    return {
        kind: "attach",
        key: readKey(bc),
        lease: readLeaseId(bc),
        expect: read0(bc),
        value: readBytes(bc),
    }
}

export function writeAttachCommand(bc: bare.ByteCursor, x: AttachCommand): void {
    writeKey(bc, x.key)
    writeLeaseId(bc, x.lease)
    write0(bc, x.expect)
    writeBytes(bc, x.value)
}

export type GrantLeaseCommand = {
    readonly kind: "grantLease"
    readonly lease: LeaseId
    readonly ttlMs: number
}

export function readGrantLeaseCommand(bc: bare.ByteCursor): GrantLeaseCommand {
    return {
        kind: "grantLease",
        lease: readLeaseId(bc),
        ttlMs: bare.readUintSafe(bc),
    }
}

export function writeGrantLeaseCommand(bc: bare.ByteCursor, x: GrantLeaseCommand): void {
    writeLeaseId(bc, x.lease)
    bare.writeUintSafe(bc, x.ttlMs)
}

export type RenewLeaseCommand = {
    readonly kind: "renewLease"
    readonly lease: LeaseId
}

export function readRenewLeaseCommand(bc: bare.ByteCursor): RenewLeaseCommand {
    return {
        kind: "renewLease",
        lease: readLeaseId(bc),
    }
}

export function writeRenewLeaseCommand(bc: bare.ByteCursor, x: RenewLeaseCommand): void {
    writeLeaseId(bc, x.lease)
}

function read1(bc: bare.ByteCursor): number | null {
    return bare.readBool(bc) ? bare.readUintSafe(bc) : null
}

function write1(bc: bare.ByteCursor, x: number | null): void {
    bare.writeBool(bc, x != null)
    if (x != null) {
        bare.writeUintSafe(bc, x)
    }
}

/**
 * No renewals: whatever their number is.
 */
export type EndLeaseCommand = {
    readonly kind: "endLease"
    readonly lease: LeaseId
    readonly renewals: number | null
}

export function readEndLeaseCommand(bc: bare.ByteCursor): EndLeaseCommand {
    return {
        kind: "endLease",
        lease: readLeaseId(bc),
        renewals: read1(bc),
    }
}

export function writeEndLeaseCommand(bc: bare.ByteCursor, x: EndLeaseCommand): void {
    writeLeaseId(bc, x.lease)
    write1(bc, x.renewals)
}

/**
 * Only if the key still belongs to the lease.
 */
export type DeleteLeasedCommand = {
    readonly kind: "deleteLeased"
    readonly key: Key
    readonly lease: LeaseId
}

export function readDeleteLeasedCommand(bc: bare.ByteCursor): DeleteLeasedCommand {
    return {
        kind: "deleteLeased",
        key: readKey(bc),
        lease: readLeaseId(bc),
    }
}

export function writeDeleteLeasedCommand(bc: bare.ByteCursor, x: DeleteLeasedCommand): void {
    writeKey(bc, x.key)
    writeLeaseId(bc, x.lease)
}

/**
 * min and max: the limits of the sum.
 */
export type AddWithinCommand = {
    readonly kind: "addWithin"
    readonly key: Key
    readonly delta: bigint
    readonly min: bigint
    readonly max: bigint
}

export function readAddWithinCommand(bc: bare.ByteCursor): AddWithinCommand {
    return {
        kind: "addWithin",
        key: readKey(bc),
        delta: bare.readI64(bc),
        min: bare.readI64(bc),
        max: bare.readI64(bc),
    }
}

export function writeAddWithinCommand(bc: bare.ByteCursor, x: AddWithinCommand): void {
    writeKey(bc, x.key)
    bare.writeI64(bc, x.delta)
    bare.writeI64(bc, x.min)
    bare.writeI64(bc, x.max)
}

export type SimpleCommand =
    | SetCommand
    | CheckAndSetCommand
    | DeleteCommand
    | AddCommand
    | GetCommand
    | AttachCommand
    | AddWithinCommand

export function readSimpleCommand(bc: bare.ByteCursor): SimpleCommand {
    const offset = bc.offset
    const tag = bare.readU8(bc)
    switch (tag) {
        case 0:
            return readSetCommand(bc)
        case 1:
            return readCheckAndSetCommand(bc)
        case 2:
            return readDeleteCommand(bc)
        case 3:
            return readAddCommand(bc)
        case 4:
            return readGetCommand(bc)
        case 7:
            return readAttachCommand(bc)
        case 12:
            return readAddWithinCommand(bc)
        default: {
            bc.offset = offset
            throw new bare.BareError(offset, "invalid tag")
        }
    }
}

export function writeSimpleCommand(bc: bare.ByteCursor, x: SimpleCommand): void {
    switch (x.kind) {
        case "set": {
            bare.writeU8(bc, 0)
            writeSetCommand(bc, x)
            break
        }
        case "checkAndSet": {
            bare.writeU8(bc, 1)
            writeCheckAndSetCommand(bc, x)
            break
        }
        case "delete": {
            bare.writeU8(bc, 2)
            writeDeleteCommand(bc, x)
            break
        }
        case "add": {
            bare.writeU8(bc, 3)
            writeAddCommand(bc, x)
            break
        }
        case "get": {
            bare.writeU8(bc, 4)
            writeGetCommand(bc, x)
            break
        }
        case "attach": {
            bare.writeU8(bc, 7)
            writeAttachCommand(bc, x)
            break
        }
        case "addWithin": {
            bare.writeU8(bc, 12)
            writeAddWithinCommand(bc, x)
            break
        }
    }
}

export type SimpleCommands = readonly SimpleCommand[]

export function readSimpleCommands(bc: bare.ByteCursor): SimpleCommands {
    const len = bare.readLength(bc, bounds.SimpleCommands)
    if (len === 0) {
        return []
    }
    const result = [readSimpleCommand(bc)]
    for (let i = 1; i < len; i++) {
        result[i] = readSimpleCommand(bc)
    }
    return result
}

export function writeSimpleCommands(bc: bare.ByteCursor, x: SimpleCommands): void {
    bare.writeLength(bc, x.length, bounds.SimpleCommands)
    for (let i = 0; i < x.length; i++) {
        writeSimpleCommand(bc, x[i]!)
    }
}

export type Check = {
    readonly key: Key
    readonly expect: Expectation
}

export function readCheck(bc: bare.ByteCursor): Check {
    return {
        key: readKey(bc),
        expect: readExpectation(bc),
    }
}

export function writeCheck(bc: bare.ByteCursor, x: Check): void {
    writeKey(bc, x.key)
    writeExpectation(bc, x.expect)
}

export type Checks = readonly Check[]

export function readChecks(bc: bare.ByteCursor): Checks {
    const len = bare.readLength(bc, bounds.Checks)
    if (len === 0) {
        return []
    }
    const result = [readCheck(bc)]
    for (let i = 1; i < len; i++) {
        result[i] = readCheck(bc)
    }
    return result
}

export function writeChecks(bc: bare.ByteCursor, x: Checks): void {
    bare.writeLength(bc, x.length, bounds.Checks)
    for (let i = 0; i < x.length; i++) {
        writeCheck(bc, x[i]!)
    }
}

/**
 * All or nothing across keys. Cannot hold another one.
 */
export type TxnCommand = {
    readonly kind: "txn"
    readonly checks: Checks
    readonly commands: SimpleCommands
}

export function readTxnCommand(bc: bare.ByteCursor): TxnCommand {
    return {
        kind: "txn",
        checks: readChecks(bc),
        commands: readSimpleCommands(bc),
    }
}

export function writeTxnCommand(bc: bare.ByteCursor, x: TxnCommand): void {
    writeChecks(bc, x.checks)
    writeSimpleCommands(bc, x.commands)
}

/**
 * Internal: no idempotency key of this hour and bucket is accepted after this. Buckets are 0 to 255.
 */
export type CloseBucketCommand = {
    readonly kind: "closeBucket"
    readonly hour: number
    readonly bucket: number
}

export function readCloseBucketCommand(bc: bare.ByteCursor): CloseBucketCommand {
    return {
        kind: "closeBucket",
        hour: bare.readUintSafe(bc),
        bucket: bare.readUintSafe(bc),
    }
}

export function writeCloseBucketCommand(bc: bare.ByteCursor, x: CloseBucketCommand): void {
    bare.writeUintSafe(bc, x.hour)
    bare.writeUintSafe(bc, x.bucket)
}

/**
 * What the owner of the instance knew when it submitted it: spec/TOMBSTONES.md step 3.
 */
export type AboveCommand = {
    readonly kind: "above"
    readonly version: number
    readonly day: number
}

export function readAboveCommand(bc: bare.ByteCursor): AboveCommand {
    return {
        kind: "above",
        version: bare.readUintSafe(bc),
        day: bare.readUintSafe(bc),
    }
}

export function writeAboveCommand(bc: bare.ByteCursor, x: AboveCommand): void {
    bare.writeUintSafe(bc, x.version)
    bare.writeUintSafe(bc, x.day)
}

/**
 * Only if the key is still deleted, with this version.
 */
export type ForgetCommand = {
    readonly kind: "forget"
    readonly key: Key
    readonly version: number
}

export function readForgetCommand(bc: bare.ByteCursor): ForgetCommand {
    return {
        kind: "forget",
        key: readKey(bc),
        version: bare.readUintSafe(bc),
    }
}

export function writeForgetCommand(bc: bare.ByteCursor, x: ForgetCommand): void {
    writeKey(bc, x.key)
    bare.writeUintSafe(bc, x.version)
}

/**
 * Only if the lease still has both numbers. No attachments: the lease only begins to count them (spec/LEASES.md step 29).
 */
export type ReleaseLeaseCommand = {
    readonly kind: "releaseLease"
    readonly lease: LeaseId
    readonly renewals: number
    readonly attachments: number | null
}

export function readReleaseLeaseCommand(bc: bare.ByteCursor): ReleaseLeaseCommand {
    return {
        kind: "releaseLease",
        lease: readLeaseId(bc),
        renewals: bare.readUintSafe(bc),
        attachments: read1(bc),
    }
}

export function writeReleaseLeaseCommand(bc: bare.ByteCursor, x: ReleaseLeaseCommand): void {
    writeLeaseId(bc, x.lease)
    bare.writeUintSafe(bc, x.renewals)
    write1(bc, x.attachments)
}

export type Command =
    | SetCommand
    | CheckAndSetCommand
    | DeleteCommand
    | AddCommand
    | GetCommand
    | TxnCommand
    | CloseBucketCommand
    | AttachCommand
    | GrantLeaseCommand
    | RenewLeaseCommand
    | EndLeaseCommand
    | DeleteLeasedCommand
    | AddWithinCommand
    | AboveCommand
    | ForgetCommand
    | ReleaseLeaseCommand

export function readCommand(bc: bare.ByteCursor): Command {
    const offset = bc.offset
    const tag = bare.readU8(bc)
    switch (tag) {
        case 0:
            return readSetCommand(bc)
        case 1:
            return readCheckAndSetCommand(bc)
        case 2:
            return readDeleteCommand(bc)
        case 3:
            return readAddCommand(bc)
        case 4:
            return readGetCommand(bc)
        case 5:
            return readTxnCommand(bc)
        case 6:
            return readCloseBucketCommand(bc)
        case 7:
            return readAttachCommand(bc)
        case 8:
            return readGrantLeaseCommand(bc)
        case 9:
            return readRenewLeaseCommand(bc)
        case 10:
            return readEndLeaseCommand(bc)
        case 11:
            return readDeleteLeasedCommand(bc)
        case 12:
            return readAddWithinCommand(bc)
        case 13:
            return readAboveCommand(bc)
        case 14:
            return readForgetCommand(bc)
        case 15:
            return readReleaseLeaseCommand(bc)
        default: {
            bc.offset = offset
            throw new bare.BareError(offset, "invalid tag")
        }
    }
}

export function writeCommand(bc: bare.ByteCursor, x: Command): void {
    switch (x.kind) {
        case "set": {
            bare.writeU8(bc, 0)
            writeSetCommand(bc, x)
            break
        }
        case "checkAndSet": {
            bare.writeU8(bc, 1)
            writeCheckAndSetCommand(bc, x)
            break
        }
        case "delete": {
            bare.writeU8(bc, 2)
            writeDeleteCommand(bc, x)
            break
        }
        case "add": {
            bare.writeU8(bc, 3)
            writeAddCommand(bc, x)
            break
        }
        case "get": {
            bare.writeU8(bc, 4)
            writeGetCommand(bc, x)
            break
        }
        case "txn": {
            bare.writeU8(bc, 5)
            writeTxnCommand(bc, x)
            break
        }
        case "closeBucket": {
            bare.writeU8(bc, 6)
            writeCloseBucketCommand(bc, x)
            break
        }
        case "attach": {
            bare.writeU8(bc, 7)
            writeAttachCommand(bc, x)
            break
        }
        case "grantLease": {
            bare.writeU8(bc, 8)
            writeGrantLeaseCommand(bc, x)
            break
        }
        case "renewLease": {
            bare.writeU8(bc, 9)
            writeRenewLeaseCommand(bc, x)
            break
        }
        case "endLease": {
            bare.writeU8(bc, 10)
            writeEndLeaseCommand(bc, x)
            break
        }
        case "deleteLeased": {
            bare.writeU8(bc, 11)
            writeDeleteLeasedCommand(bc, x)
            break
        }
        case "addWithin": {
            bare.writeU8(bc, 12)
            writeAddWithinCommand(bc, x)
            break
        }
        case "above": {
            bare.writeU8(bc, 13)
            writeAboveCommand(bc, x)
            break
        }
        case "forget": {
            bare.writeU8(bc, 14)
            writeForgetCommand(bc, x)
            break
        }
        case "releaseLease": {
            bare.writeU8(bc, 15)
            writeReleaseLeaseCommand(bc, x)
            break
        }
    }
}

export type Commands = readonly Command[]

export function readCommands(bc: bare.ByteCursor): Commands {
    const len = bare.readLength(bc, bounds.Commands)
    if (len === 0) {
        return []
    }
    const result = [readCommand(bc)]
    for (let i = 1; i < len; i++) {
        result[i] = readCommand(bc)
    }
    return result
}

export function writeCommands(bc: bare.ByteCursor, x: Commands): void {
    bare.writeLength(bc, x.length, bounds.Commands)
    for (let i = 0; i < x.length; i++) {
        writeCommand(bc, x[i]!)
    }
}

/**
 * Names one caller's request, so that a retry has the first one's results.
 */
export type Idempotency = {
    readonly key: IdempotencyKey
    readonly fingerprint: Hex32
    readonly stampMs: number
}

export function readIdempotency(bc: bare.ByteCursor): Idempotency {
    return {
        key: readIdempotencyKey(bc),
        fingerprint: readHex32(bc),
        stampMs: bare.readUintSafe(bc),
    }
}

export function writeIdempotency(bc: bare.ByteCursor, x: Idempotency): void {
    writeIdempotencyKey(bc, x.key)
    writeHex32(bc, x.fingerprint)
    bare.writeUintSafe(bc, x.stampMs)
}

function read2(bc: bare.ByteCursor): Idempotency | null {
    return bare.readBool(bc) ? readIdempotency(bc) : null
}

function write2(bc: bare.ByteCursor, x: Idempotency | null): void {
    bare.writeBool(bc, x != null)
    if (x != null) {
        writeIdempotency(bc, x)
    }
}

/**
 * One caller's proposal. At most 512 commands, those inside transactions counted instead of the transactions.
 */
export type Entry = {
    readonly commands: Commands
    readonly idempotency: Idempotency | null
}

export function readEntry(bc: bare.ByteCursor): Entry {
    return {
        commands: readCommands(bc),
        idempotency: read2(bc),
    }
}

export function writeEntry(bc: bare.ByteCursor, x: Entry): void {
    writeCommands(bc, x.commands)
    write2(bc, x.idempotency)
}

export type Entries = readonly Entry[]

export function readEntries(bc: bare.ByteCursor): Entries {
    const len = bare.readLength(bc, bounds.Entries)
    if (len === 0) {
        return []
    }
    const result = [readEntry(bc)]
    for (let i = 1; i < len; i++) {
        result[i] = readEntry(bc)
    }
    return result
}

export function writeEntries(bc: bare.ByteCursor, x: Entries): void {
    bare.writeLength(bc, x.length, bounds.Entries)
    for (let i = 0; i < x.length; i++) {
        writeEntry(bc, x[i]!)
    }
}

/**
 * What one instance carries. seq orders inside a cycle of dependencies, nothing else.
 */
export type Payload = {
    readonly seq: number
    readonly entries: Entries
}

export function readPayload(bc: bare.ByteCursor): Payload {
    return readCaching(bc, readPayloadFields)
}

function readPayloadFields(bc: bare.ByteCursor): Payload {
    return {
        seq: bare.readUintSafe(bc),
        entries: readEntries(bc),
    }
}

export function writePayload(bc: bare.ByteCursor, x: Payload): void {
    writeCaching(bc, x, writePayloadFields)
}

function writePayloadFields(bc: bare.ByteCursor, x: Payload): void {
    bare.writeUintSafe(bc, x.seq)
    writeEntries(bc, x.entries)
}

export type WrittenResult = {
    readonly kind: "written"
    readonly version: number
}

export function readWrittenResult(bc: bare.ByteCursor): WrittenResult {
    return {
        kind: "written",
        version: bare.readUintSafe(bc),
    }
}

export function writeWrittenResult(bc: bare.ByteCursor, x: WrittenResult): void {
    bare.writeUintSafe(bc, x.version)
}

export type ValueResult = {
    readonly kind: "value"
    readonly value: MaybeBytes
    readonly version: number
}

export function readValueResult(bc: bare.ByteCursor): ValueResult {
    return {
        kind: "value",
        value: readMaybeBytes(bc),
        version: bare.readUintSafe(bc),
    }
}

export function writeValueResult(bc: bare.ByteCursor, x: ValueResult): void {
    writeMaybeBytes(bc, x.value)
    bare.writeUintSafe(bc, x.version)
}

export type AddedResult = { readonly kind: "added" }

export type ExpectedValueDoesNotMatchResult = {
    readonly kind: "expectedValueDoesNotMatch"
    readonly current: MaybeBytes
    readonly version: number
}

export function readExpectedValueDoesNotMatchResult(bc: bare.ByteCursor): ExpectedValueDoesNotMatchResult {
    return {
        kind: "expectedValueDoesNotMatch",
        current: readMaybeBytes(bc),
        version: bare.readUintSafe(bc),
    }
}

export function writeExpectedValueDoesNotMatchResult(bc: bare.ByteCursor, x: ExpectedValueDoesNotMatchResult): void {
    writeMaybeBytes(bc, x.current)
    bare.writeUintSafe(bc, x.version)
}

export type CheckFailedResult = {
    readonly kind: "checkFailed"
    readonly failed: number
    readonly current: MaybeBytes
    readonly version: number
}

export function readCheckFailedResult(bc: bare.ByteCursor): CheckFailedResult {
    return {
        kind: "checkFailed",
        failed: bare.readUintSafe(bc),
        current: readMaybeBytes(bc),
        version: bare.readUintSafe(bc),
    }
}

export function writeCheckFailedResult(bc: bare.ByteCursor, x: CheckFailedResult): void {
    bare.writeUintSafe(bc, x.failed)
    writeMaybeBytes(bc, x.current)
    bare.writeUintSafe(bc, x.version)
}

export type NotACounterResult = { readonly kind: "notACounter" }

export type BucketClosedResult = { readonly kind: "bucketClosed" }

/**
 * As ValueResult, for a key that belongs to a lease.
 */
export type LeasedValueResult = {
    readonly kind: "leasedValue"
    readonly value: Bytes
    readonly version: number
    readonly lease: LeaseId
}

export function readLeasedValueResult(bc: bare.ByteCursor): LeasedValueResult {
    return {
        kind: "leasedValue",
        value: readBytes(bc),
        version: bare.readUintSafe(bc),
        lease: readLeaseId(bc),
    }
}

export function writeLeasedValueResult(bc: bare.ByteCursor, x: LeasedValueResult): void {
    writeBytes(bc, x.value)
    bare.writeUintSafe(bc, x.version)
    writeLeaseId(bc, x.lease)
}

export type LeaseNotFoundResult = { readonly kind: "leaseNotFound" }

export type LeaseGrantedResult = {
    readonly kind: "leaseGranted"
    readonly lease: LeaseId
    readonly ttlMs: number
}

export function readLeaseGrantedResult(bc: bare.ByteCursor): LeaseGrantedResult {
    return {
        kind: "leaseGranted",
        lease: readLeaseId(bc),
        ttlMs: bare.readUintSafe(bc),
    }
}

export function writeLeaseGrantedResult(bc: bare.ByteCursor, x: LeaseGrantedResult): void {
    writeLeaseId(bc, x.lease)
    bare.writeUintSafe(bc, x.ttlMs)
}

export type LeaseRenewedResult = {
    readonly kind: "leaseRenewed"
    readonly ttlMs: number
}

export function readLeaseRenewedResult(bc: bare.ByteCursor): LeaseRenewedResult {
    return {
        kind: "leaseRenewed",
        ttlMs: bare.readUintSafe(bc),
    }
}

export function writeLeaseRenewedResult(bc: bare.ByteCursor, x: LeaseRenewedResult): void {
    bare.writeUintSafe(bc, x.ttlMs)
}

export type LeaseEndedResult = { readonly kind: "leaseEnded" }

export type SimpleResult =
    | WrittenResult
    | ValueResult
    | AddedResult
    | ExpectedValueDoesNotMatchResult
    | CheckFailedResult
    | NotACounterResult
    | BucketClosedResult
    | LeasedValueResult
    | LeaseNotFoundResult

export function readSimpleResult(bc: bare.ByteCursor): SimpleResult {
    const offset = bc.offset
    const tag = bare.readU8(bc)
    switch (tag) {
        case 0:
            return readWrittenResult(bc)
        case 1:
            return readValueResult(bc)
        case 2:
            return { kind: "added" }
        case 3:
            return readExpectedValueDoesNotMatchResult(bc)
        case 4:
            return readCheckFailedResult(bc)
        case 5:
            return { kind: "notACounter" }
        case 6:
            return { kind: "bucketClosed" }
        case 8:
            return readLeasedValueResult(bc)
        case 9:
            return { kind: "leaseNotFound" }
        default: {
            bc.offset = offset
            throw new bare.BareError(offset, "invalid tag")
        }
    }
}

export function writeSimpleResult(bc: bare.ByteCursor, x: SimpleResult): void {
    switch (x.kind) {
        case "written": {
            bare.writeU8(bc, 0)
            writeWrittenResult(bc, x)
            break
        }
        case "value": {
            bare.writeU8(bc, 1)
            writeValueResult(bc, x)
            break
        }
        case "added": {
            bare.writeU8(bc, 2)
            break
        }
        case "expectedValueDoesNotMatch": {
            bare.writeU8(bc, 3)
            writeExpectedValueDoesNotMatchResult(bc, x)
            break
        }
        case "checkFailed": {
            bare.writeU8(bc, 4)
            writeCheckFailedResult(bc, x)
            break
        }
        case "notACounter": {
            bare.writeU8(bc, 5)
            break
        }
        case "bucketClosed": {
            bare.writeU8(bc, 6)
            break
        }
        case "leasedValue": {
            bare.writeU8(bc, 8)
            writeLeasedValueResult(bc, x)
            break
        }
        case "leaseNotFound": {
            bare.writeU8(bc, 9)
            break
        }
    }
}

export type SimpleResults = readonly SimpleResult[]

export function readSimpleResults(bc: bare.ByteCursor): SimpleResults {
    const len = bare.readLength(bc, bounds.SimpleResults)
    if (len === 0) {
        return []
    }
    const result = [readSimpleResult(bc)]
    for (let i = 1; i < len; i++) {
        result[i] = readSimpleResult(bc)
    }
    return result
}

export function writeSimpleResults(bc: bare.ByteCursor, x: SimpleResults): void {
    bare.writeLength(bc, x.length, bounds.SimpleResults)
    for (let i = 0; i < x.length; i++) {
        writeSimpleResult(bc, x[i]!)
    }
}

/**
 * The results of a transaction that was applied.
 */
export type TxnResult = {
    readonly kind: "txn"
    readonly results: SimpleResults
}

export function readTxnResult(bc: bare.ByteCursor): TxnResult {
    return {
        kind: "txn",
        results: readSimpleResults(bc),
    }
}

export function writeTxnResult(bc: bare.ByteCursor, x: TxnResult): void {
    writeSimpleResults(bc, x.results)
}

export type CommandResult =
    | WrittenResult
    | ValueResult
    | AddedResult
    | ExpectedValueDoesNotMatchResult
    | CheckFailedResult
    | NotACounterResult
    | BucketClosedResult
    | TxnResult
    | LeasedValueResult
    | LeaseNotFoundResult
    | LeaseGrantedResult
    | LeaseRenewedResult
    | LeaseEndedResult

export function readCommandResult(bc: bare.ByteCursor): CommandResult {
    const offset = bc.offset
    const tag = bare.readU8(bc)
    switch (tag) {
        case 0:
            return readWrittenResult(bc)
        case 1:
            return readValueResult(bc)
        case 2:
            return { kind: "added" }
        case 3:
            return readExpectedValueDoesNotMatchResult(bc)
        case 4:
            return readCheckFailedResult(bc)
        case 5:
            return { kind: "notACounter" }
        case 6:
            return { kind: "bucketClosed" }
        case 7:
            return readTxnResult(bc)
        case 8:
            return readLeasedValueResult(bc)
        case 9:
            return { kind: "leaseNotFound" }
        case 10:
            return readLeaseGrantedResult(bc)
        case 11:
            return readLeaseRenewedResult(bc)
        case 12:
            return { kind: "leaseEnded" }
        default: {
            bc.offset = offset
            throw new bare.BareError(offset, "invalid tag")
        }
    }
}

export function writeCommandResult(bc: bare.ByteCursor, x: CommandResult): void {
    switch (x.kind) {
        case "written": {
            bare.writeU8(bc, 0)
            writeWrittenResult(bc, x)
            break
        }
        case "value": {
            bare.writeU8(bc, 1)
            writeValueResult(bc, x)
            break
        }
        case "added": {
            bare.writeU8(bc, 2)
            break
        }
        case "expectedValueDoesNotMatch": {
            bare.writeU8(bc, 3)
            writeExpectedValueDoesNotMatchResult(bc, x)
            break
        }
        case "checkFailed": {
            bare.writeU8(bc, 4)
            writeCheckFailedResult(bc, x)
            break
        }
        case "notACounter": {
            bare.writeU8(bc, 5)
            break
        }
        case "bucketClosed": {
            bare.writeU8(bc, 6)
            break
        }
        case "txn": {
            bare.writeU8(bc, 7)
            writeTxnResult(bc, x)
            break
        }
        case "leasedValue": {
            bare.writeU8(bc, 8)
            writeLeasedValueResult(bc, x)
            break
        }
        case "leaseNotFound": {
            bare.writeU8(bc, 9)
            break
        }
        case "leaseGranted": {
            bare.writeU8(bc, 10)
            writeLeaseGrantedResult(bc, x)
            break
        }
        case "leaseRenewed": {
            bare.writeU8(bc, 11)
            writeLeaseRenewedResult(bc, x)
            break
        }
        case "leaseEnded": {
            bare.writeU8(bc, 12)
            break
        }
    }
}

export type CommandResults = readonly CommandResult[]

export function readCommandResults(bc: bare.ByteCursor): CommandResults {
    const len = bare.readLength(bc, bounds.CommandResults)
    if (len === 0) {
        return []
    }
    const result = [readCommandResult(bc)]
    for (let i = 1; i < len; i++) {
        result[i] = readCommandResult(bc)
    }
    return result
}

export function writeCommandResults(bc: bare.ByteCursor, x: CommandResults): void {
    bare.writeLength(bc, x.length, bounds.CommandResults)
    for (let i = 0; i < x.length; i++) {
        writeCommandResult(bc, x[i]!)
    }
}

export type EntryResults = {
    readonly kind: "results"
    readonly results: CommandResults
}

export function readEntryResults(bc: bare.ByteCursor): EntryResults {
    return {
        kind: "results",
        results: readCommandResults(bc),
    }
}

export function writeEntryResults(bc: bare.ByteCursor, x: EntryResults): void {
    writeCommandResults(bc, x.results)
}

export type EntryKeyReused = { readonly kind: "idempotencyKeyReused" }

export type EntryKeyExpired = { readonly kind: "idempotencyKeyExpired" }

/**
 * What became of one entry when its instance executed.
 */
export type EntryOutcome =
    | EntryResults
    | EntryKeyReused
    | EntryKeyExpired

export function readEntryOutcome(bc: bare.ByteCursor): EntryOutcome {
    const offset = bc.offset
    const tag = bare.readU8(bc)
    switch (tag) {
        case 0:
            return readEntryResults(bc)
        case 1:
            return { kind: "idempotencyKeyReused" }
        case 2:
            return { kind: "idempotencyKeyExpired" }
        default: {
            bc.offset = offset
            throw new bare.BareError(offset, "invalid tag")
        }
    }
}

export function writeEntryOutcome(bc: bare.ByteCursor, x: EntryOutcome): void {
    switch (x.kind) {
        case "results": {
            bare.writeU8(bc, 0)
            writeEntryResults(bc, x)
            break
        }
        case "idempotencyKeyReused": {
            bare.writeU8(bc, 1)
            break
        }
        case "idempotencyKeyExpired": {
            bare.writeU8(bc, 2)
            break
        }
    }
}

/**
 * version counts the key's executed changes and outlives a delete.
 */
export type KeyState = {
    readonly value: MaybeBytes
    readonly version: number
}

export function readKeyState(bc: bare.ByteCursor): KeyState {
    return {
        value: readMaybeBytes(bc),
        version: bare.readUintSafe(bc),
    }
}

export function writeKeyState(bc: bare.ByteCursor, x: KeyState): void {
    writeMaybeBytes(bc, x.value)
    bare.writeUintSafe(bc, x.version)
}

/**
 * An executed idempotency key.
 */
export type IdempotencyRow = {
    readonly fingerprint: Hex32
    readonly stampMs: number
    readonly instance: InstanceId
    readonly outcome: EntryOutcome
}

export function readIdempotencyRow(bc: bare.ByteCursor): IdempotencyRow {
    return {
        fingerprint: readHex32(bc),
        stampMs: bare.readUintSafe(bc),
        instance: readInstanceId(bc),
        outcome: readEntryOutcome(bc),
    }
}

export function writeIdempotencyRow(bc: bare.ByteCursor, x: IdempotencyRow): void {
    writeHex32(bc, x.fingerprint)
    bare.writeUintSafe(bc, x.stampMs)
    writeInstanceId(bc, x.instance)
    writeEntryOutcome(bc, x.outcome)
}

function read3(bc: bare.ByteCursor): KeyState | null {
    return bare.readBool(bc) ? readKeyState(bc) : null
}

function write3(bc: bare.ByteCursor, x: KeyState | null): void {
    bare.writeBool(bc, x != null)
    if (x != null) {
        writeKeyState(bc, x)
    }
}

/**
 * No state: the record is dropped.
 */
export type ValueWrite = {
    readonly key: Key
    readonly state: KeyState | null
}

export function readValueWrite(bc: bare.ByteCursor): ValueWrite {
    return {
        key: readKey(bc),
        state: read3(bc),
    }
}

export function writeValueWrite(bc: bare.ByteCursor, x: ValueWrite): void {
    writeKey(bc, x.key)
    write3(bc, x.state)
}

function read4(bc: bare.ByteCursor): IdempotencyRow | null {
    return bare.readBool(bc) ? readIdempotencyRow(bc) : null
}

function write4(bc: bare.ByteCursor, x: IdempotencyRow | null): void {
    bare.writeBool(bc, x != null)
    if (x != null) {
        writeIdempotencyRow(bc, x)
    }
}

/**
 * No row: the record is dropped.
 */
export type RowWrite = {
    readonly key: IdempotencyKey
    readonly row: IdempotencyRow | null
}

export function readRowWrite(bc: bare.ByteCursor): RowWrite {
    return {
        key: readIdempotencyKey(bc),
        row: read4(bc),
    }
}

export function writeRowWrite(bc: bare.ByteCursor, x: RowWrite): void {
    writeIdempotencyKey(bc, x.key)
    write4(bc, x.row)
}

/**
 * Not closed: the record is dropped.
 */
export type BucketWrite = {
    readonly hour: number
    readonly bucket: number
    readonly closed: boolean
}

export function readBucketWrite(bc: bare.ByteCursor): BucketWrite {
    return {
        hour: bare.readUintSafe(bc),
        bucket: bare.readUintSafe(bc),
        closed: bare.readBool(bc),
    }
}

export function writeBucketWrite(bc: bare.ByteCursor, x: BucketWrite): void {
    bare.writeUintSafe(bc, x.hour)
    bare.writeUintSafe(bc, x.bucket)
    bare.writeBool(bc, x.closed)
}

/**
 * As KeyState, for a key that belongs to a lease. As a stored record it follows the byte 2.
 */
export type LeasedKeyState = {
    readonly value: Bytes
    readonly version: number
    readonly lease: LeaseId
}

export function readLeasedKeyState(bc: bare.ByteCursor): LeasedKeyState {
    return {
        value: readBytes(bc),
        version: bare.readUintSafe(bc),
        lease: readLeaseId(bc),
    }
}

export function writeLeasedKeyState(bc: bare.ByteCursor, x: LeasedKeyState): void {
    writeBytes(bc, x.value)
    bare.writeUintSafe(bc, x.version)
    writeLeaseId(bc, x.lease)
}

/**
 * A lease that has not ended. Only a replica that copies its data has records of others, with ttlMs 0.
 */
export type LeaseState = {
    readonly ttlMs: number
    readonly renewals: number
}

export function readLeaseState(bc: bare.ByteCursor): LeaseState {
    return {
        ttlMs: bare.readUintSafe(bc),
        renewals: bare.readUintSafe(bc),
    }
}

export function writeLeaseState(bc: bare.ByteCursor, x: LeaseState): void {
    bare.writeUintSafe(bc, x.ttlMs)
    bare.writeUintSafe(bc, x.renewals)
}

export type LeasedValueWrite = {
    readonly key: Key
    readonly state: LeasedKeyState
}

export function readLeasedValueWrite(bc: bare.ByteCursor): LeasedValueWrite {
    return {
        key: readKey(bc),
        state: readLeasedKeyState(bc),
    }
}

export function writeLeasedValueWrite(bc: bare.ByteCursor, x: LeasedValueWrite): void {
    writeKey(bc, x.key)
    writeLeasedKeyState(bc, x.state)
}

function read5(bc: bare.ByteCursor): LeaseState | null {
    return bare.readBool(bc) ? readLeaseState(bc) : null
}

function write5(bc: bare.ByteCursor, x: LeaseState | null): void {
    bare.writeBool(bc, x != null)
    if (x != null) {
        writeLeaseState(bc, x)
    }
}

/**
 * No state: the record is dropped.
 */
export type LeaseWrite = {
    readonly lease: LeaseId
    readonly state: LeaseState | null
}

export function readLeaseWrite(bc: bare.ByteCursor): LeaseWrite {
    return {
        lease: readLeaseId(bc),
        state: read5(bc),
    }
}

export function writeLeaseWrite(bc: bare.ByteCursor, x: LeaseWrite): void {
    writeLeaseId(bc, x.lease)
    write5(bc, x.state)
}

/**
 * As KeyState. note: of a deleted key the day of its deletion, of any other key what its version counts from. As a stored record it follows the byte 3.
 */
export type NotedKeyState = {
    readonly value: MaybeBytes
    readonly version: number
    readonly note: number
}

export function readNotedKeyState(bc: bare.ByteCursor): NotedKeyState {
    return {
        value: readMaybeBytes(bc),
        version: bare.readUintSafe(bc),
        note: bare.readUintSafe(bc),
    }
}

export function writeNotedKeyState(bc: bare.ByteCursor, x: NotedKeyState): void {
    writeMaybeBytes(bc, x.value)
    bare.writeUintSafe(bc, x.version)
    bare.writeUintSafe(bc, x.note)
}

export type NotedValueWrite = {
    readonly key: Key
    readonly state: NotedKeyState
}

export function readNotedValueWrite(bc: bare.ByteCursor): NotedValueWrite {
    return {
        key: readKey(bc),
        state: readNotedKeyState(bc),
    }
}

export function writeNotedValueWrite(bc: bare.ByteCursor, x: NotedValueWrite): void {
    writeKey(bc, x.key)
    writeNotedKeyState(bc, x.state)
}

/**
 * As LeaseState, for a lease that counts its attachments. As a stored record it follows the byte 2.
 */
export type CountingLeaseState = {
    readonly ttlMs: number
    readonly renewals: number
    readonly attachments: number
}

export function readCountingLeaseState(bc: bare.ByteCursor): CountingLeaseState {
    return {
        ttlMs: bare.readUintSafe(bc),
        renewals: bare.readUintSafe(bc),
        attachments: bare.readUintSafe(bc),
    }
}

export function writeCountingLeaseState(bc: bare.ByteCursor, x: CountingLeaseState): void {
    bare.writeUintSafe(bc, x.ttlMs)
    bare.writeUintSafe(bc, x.renewals)
    bare.writeUintSafe(bc, x.attachments)
}

export type CountingLeaseWrite = {
    readonly lease: LeaseId
    readonly state: CountingLeaseState
}

export function readCountingLeaseWrite(bc: bare.ByteCursor): CountingLeaseWrite {
    return {
        lease: readLeaseId(bc),
        state: readCountingLeaseState(bc),
    }
}

export function writeCountingLeaseWrite(bc: bare.ByteCursor, x: CountingLeaseWrite): void {
    writeLeaseId(bc, x.lease)
    writeCountingLeaseState(bc, x.state)
}

export type StateWrite =
    | { readonly tag: "ValueWrite"; readonly val: ValueWrite }
    | { readonly tag: "RowWrite"; readonly val: RowWrite }
    | { readonly tag: "BucketWrite"; readonly val: BucketWrite }
    | { readonly tag: "LeasedValueWrite"; readonly val: LeasedValueWrite }
    | { readonly tag: "LeaseWrite"; readonly val: LeaseWrite }
    | { readonly tag: "NotedValueWrite"; readonly val: NotedValueWrite }
    | { readonly tag: "CountingLeaseWrite"; readonly val: CountingLeaseWrite }

export function readStateWrite(bc: bare.ByteCursor): StateWrite {
    const offset = bc.offset
    const tag = bare.readU8(bc)
    switch (tag) {
        case 0:
            return { tag: "ValueWrite", val: readValueWrite(bc) }
        case 1:
            return { tag: "RowWrite", val: readRowWrite(bc) }
        case 2:
            return { tag: "BucketWrite", val: readBucketWrite(bc) }
        case 3:
            return { tag: "LeasedValueWrite", val: readLeasedValueWrite(bc) }
        case 4:
            return { tag: "LeaseWrite", val: readLeaseWrite(bc) }
        case 5:
            return { tag: "NotedValueWrite", val: readNotedValueWrite(bc) }
        case 6:
            return { tag: "CountingLeaseWrite", val: readCountingLeaseWrite(bc) }
        default: {
            bc.offset = offset
            throw new bare.BareError(offset, "invalid tag")
        }
    }
}

export function writeStateWrite(bc: bare.ByteCursor, x: StateWrite): void {
    switch (x.tag) {
        case "ValueWrite": {
            bare.writeU8(bc, 0)
            writeValueWrite(bc, x.val)
            break
        }
        case "RowWrite": {
            bare.writeU8(bc, 1)
            writeRowWrite(bc, x.val)
            break
        }
        case "BucketWrite": {
            bare.writeU8(bc, 2)
            writeBucketWrite(bc, x.val)
            break
        }
        case "LeasedValueWrite": {
            bare.writeU8(bc, 3)
            writeLeasedValueWrite(bc, x.val)
            break
        }
        case "LeaseWrite": {
            bare.writeU8(bc, 4)
            writeLeaseWrite(bc, x.val)
            break
        }
        case "NotedValueWrite": {
            bare.writeU8(bc, 5)
            writeNotedValueWrite(bc, x.val)
            break
        }
        case "CountingLeaseWrite": {
            bare.writeU8(bc, 6)
            writeCountingLeaseWrite(bc, x.val)
            break
        }
    }
}

export type StateWrites = readonly StateWrite[]

export function readStateWrites(bc: bare.ByteCursor): StateWrites {
    const len = bare.readLength(bc, bounds.StateWrites)
    if (len === 0) {
        return []
    }
    const result = [readStateWrite(bc)]
    for (let i = 1; i < len; i++) {
        result[i] = readStateWrite(bc)
    }
    return result
}

export function writeStateWrites(bc: bare.ByteCursor, x: StateWrites): void {
    bare.writeLength(bc, x.length, bounds.StateWrites)
    for (let i = 0; i < x.length; i++) {
        writeStateWrite(bc, x[i]!)
    }
}

/**
 * What one executed instance changed, in this replica's order.
 */
export type Change = {
    readonly instance: InstanceId
    readonly writes: StateWrites
}

export function readChange(bc: bare.ByteCursor): Change {
    return {
        instance: readInstanceId(bc),
        writes: readStateWrites(bc),
    }
}

export function writeChange(bc: bare.ByteCursor, x: Change): void {
    writeInstanceId(bc, x.instance)
    writeStateWrites(bc, x.writes)
}

/**
 * 1 to 9, ascending.
 */
export type Voters = scalars.Voters

export const readVoters = scalars.readVoters

export const writeVoters = scalars.writeVoters

export type ReplicaIds = readonly ReplicaId[]

export function readReplicaIds(bc: bare.ByteCursor): ReplicaIds {
    const len = bare.readLength(bc, bounds.ReplicaIds)
    if (len === 0) {
        return []
    }
    const result = [readReplicaId(bc)]
    for (let i = 1; i < len; i++) {
        result[i] = readReplicaId(bc)
    }
    return result
}

export function writeReplicaIds(bc: bare.ByteCursor, x: ReplicaIds): void {
    bare.writeLength(bc, x.length, bounds.ReplicaIds)
    for (let i = 0; i < x.length; i++) {
        writeReplicaId(bc, x[i]!)
    }
}

/**
 * Instances that earlier epochs may have committed as something other than Nop: all up to the frontier, and those listed.
 */
export type Settled = {
    readonly frontier: Frontier
    readonly listed: InstanceIds
}

export function readSettled(bc: bare.ByteCursor): Settled {
    return {
        frontier: readFrontier(bc),
        listed: readInstanceIds(bc),
    }
}

export function writeSettled(bc: bare.ByteCursor, x: Settled): void {
    writeFrontier(bc, x.frontier)
    writeInstanceIds(bc, x.listed)
}

function read6(bc: bare.ByteCursor): Hex16 | null {
    return bare.readBool(bc) ? readHex16(bc) : null
}

function write6(bc: bare.ByteCursor, x: Hex16 | null): void {
    bare.writeBool(bc, x != null)
    if (x != null) {
        writeHex16(bc, x)
    }
}

/**
 * One datacenter. voter: wanted as one; leaving: on its way out.
 */
export type Member = {
    readonly id: ReplicaId
    readonly name: Text
    readonly peerUrl: Text
    readonly apiUrl: Text
    readonly voter: boolean
    readonly incarnation: Hex16 | null
    readonly leaving: boolean
}

export function readMember(bc: bare.ByteCursor): Member {
    return {
        id: readReplicaId(bc),
        name: readText(bc),
        peerUrl: readText(bc),
        apiUrl: readText(bc),
        voter: bare.readBool(bc),
        incarnation: read6(bc),
        leaving: bare.readBool(bc),
    }
}

export function writeMember(bc: bare.ByteCursor, x: Member): void {
    writeReplicaId(bc, x.id)
    writeText(bc, x.name)
    writeText(bc, x.peerUrl)
    writeText(bc, x.apiUrl)
    bare.writeBool(bc, x.voter)
    write6(bc, x.incarnation)
    bare.writeBool(bc, x.leaving)
}

export type MemberList = readonly Member[]

export function readMemberList(bc: bare.ByteCursor): MemberList {
    const len = bare.readLength(bc, bounds.MemberList)
    if (len === 0) {
        return []
    }
    const result = [readMember(bc)]
    for (let i = 1; i < len; i++) {
        result[i] = readMember(bc)
    }
    return result
}

export function writeMemberList(bc: bare.ByteCursor, x: MemberList): void {
    bare.writeLength(bc, x.length, bounds.MemberList)
    for (let i = 0; i < x.length; i++) {
        writeMember(bc, x[i]!)
    }
}

export type Members = {
    readonly coordinator: ReplicaId
    readonly nextId: ReplicaId
    readonly members: MemberList
    readonly removed: ReplicaIds
}

export function readMembers(bc: bare.ByteCursor): Members {
    return {
        coordinator: readReplicaId(bc),
        nextId: readReplicaId(bc),
        members: readMemberList(bc),
        removed: readReplicaIds(bc),
    }
}

export function writeMembers(bc: bare.ByteCursor, x: Members): void {
    writeReplicaId(bc, x.coordinator)
    writeReplicaId(bc, x.nextId)
    writeMemberList(bc, x.members)
    writeReplicaIds(bc, x.removed)
}

/**
 * One configuration and what the one before it ended with. Epoch 1 has no previous hash.
 */
export type ChainLink = {
    readonly epoch: Epoch
    readonly voters: Voters
    readonly settled: Settled
    readonly members: Members
    readonly previousHash: MaybeHex32
    readonly hash: Hex32
}

export function readChainLink(bc: bare.ByteCursor): ChainLink {
    return {
        epoch: readEpoch(bc),
        voters: readVoters(bc),
        settled: readSettled(bc),
        members: readMembers(bc),
        previousHash: readMaybeHex32(bc),
        hash: readHex32(bc),
    }
}

export function writeChainLink(bc: bare.ByteCursor, x: ChainLink): void {
    writeEpoch(bc, x.epoch)
    writeVoters(bc, x.voters)
    writeSettled(bc, x.settled)
    writeMembers(bc, x.members)
    writeMaybeHex32(bc, x.previousHash)
    writeHex32(bc, x.hash)
}

export type ChainLinks = readonly ChainLink[]

export function readChainLinks(bc: bare.ByteCursor): ChainLinks {
    const len = bare.readLength(bc, bounds.ChainLinks)
    if (len === 0) {
        return []
    }
    const result = [readChainLink(bc)]
    for (let i = 1; i < len; i++) {
        result[i] = readChainLink(bc)
    }
    return result
}

export function writeChainLinks(bc: bare.ByteCursor, x: ChainLinks): void {
    bare.writeLength(bc, x.length, bounds.ChainLinks)
    for (let i = 0; i < x.length; i++) {
        writeChainLink(bc, x[i]!)
    }
}

export type AcceptedLink = {
    readonly ballot: Ballot
    readonly link: ChainLink
}

export function readAcceptedLink(bc: bare.ByteCursor): AcceptedLink {
    return {
        ballot: readBallot(bc),
        link: readChainLink(bc),
    }
}

export function writeAcceptedLink(bc: bare.ByteCursor, x: AcceptedLink): void {
    writeBallot(bc, x.ballot)
    writeChainLink(bc, x.link)
}

/**
 * How far an instance has come at one replica.
 */
export type Phase = "initial" | "preaccepted" | "accepted" | "committed"

export function readPhase(bc: bare.ByteCursor): Phase {
    const offset = bc.offset
    const tag = bare.readU8(bc)
    switch (tag) {
        case 0:
            return "initial"
        case 1:
            return "preaccepted"
        case 2:
            return "accepted"
        case 3:
            return "committed"
        default: {
            bc.offset = offset
            throw new bare.BareError(offset, "invalid tag")
        }
    }
}

export function writePhase(bc: bare.ByteCursor, x: Phase): void {
    switch (x) {
        case "initial": {
            bare.writeU8(bc, 0)
            break
        }
        case "preaccepted": {
            bare.writeU8(bc, 1)
            break
        }
        case "accepted": {
            bare.writeU8(bc, 2)
            break
        }
        case "committed": {
            bare.writeU8(bc, 3)
            break
        }
    }
}

/**
 * What an instance can be decided as: its payload, or nothing at all.
 */
export type Nop = null

export type Value =
    | { readonly tag: "Nop"; readonly val: Nop }
    | { readonly tag: "Payload"; readonly val: Payload }

export function readValue(bc: bare.ByteCursor): Value {
    const offset = bc.offset
    const tag = bare.readU8(bc)
    switch (tag) {
        case 0:
            return { tag: "Nop", val: null }
        case 1:
            return { tag: "Payload", val: readPayload(bc) }
        default: {
            bc.offset = offset
            throw new bare.BareError(offset, "invalid tag")
        }
    }
}

export function writeValue(bc: bare.ByteCursor, x: Value): void {
    switch (x.tag) {
        case "Nop": {
            bare.writeU8(bc, 0)
            break
        }
        case "Payload": {
            bare.writeU8(bc, 1)
            writePayload(bc, x.val)
            break
        }
    }
}

export type MaybeValue = Value | null

export function readMaybeValue(bc: bare.ByteCursor): MaybeValue {
    return bare.readBool(bc) ? readValue(bc) : null
}

export function writeMaybeValue(bc: bare.ByteCursor, x: MaybeValue): void {
    bare.writeBool(bc, x != null)
    if (x != null) {
        writeValue(bc, x)
    }
}

/**
 * What a replica is, in its own words.
 */
export type ReplicaStatus = "joining" | "learning" | "active" | "removed"

export function readReplicaStatus(bc: bare.ByteCursor): ReplicaStatus {
    const offset = bc.offset
    const tag = bare.readU8(bc)
    switch (tag) {
        case 0:
            return "joining"
        case 1:
            return "learning"
        case 2:
            return "active"
        case 3:
            return "removed"
        default: {
            bc.offset = offset
            throw new bare.BareError(offset, "invalid tag")
        }
    }
}

export function writeReplicaStatus(bc: bare.ByteCursor, x: ReplicaStatus): void {
    switch (x) {
        case "joining": {
            bare.writeU8(bc, 0)
            break
        }
        case "learning": {
            bare.writeU8(bc, 1)
            break
        }
        case "active": {
            bare.writeU8(bc, 2)
            break
        }
        case "removed": {
            bare.writeU8(bc, 3)
            break
        }
    }
}

/**
 * Owner to voters: order this. Answered by PreAcceptOk.
 */
export type PreAccept = {
    readonly epoch: Epoch
    readonly id: InstanceId
    readonly payload: Payload
    readonly deps: Deps
}

export function readPreAccept(bc: bare.ByteCursor): PreAccept {
    return {
        epoch: readEpoch(bc),
        id: readInstanceId(bc),
        payload: readPayload(bc),
        deps: readDeps(bc),
    }
}

export function writePreAccept(bc: bare.ByteCursor, x: PreAccept): void {
    writeEpoch(bc, x.epoch)
    writeInstanceId(bc, x.id)
    writePayload(bc, x.payload)
    writeDeps(bc, x.deps)
}

/**
 * Owner or recovering replica to voters: take this value at this ballot. Answered by AcceptOk.
 */
export type Accept = {
    readonly epoch: Epoch
    readonly id: InstanceId
    readonly ballot: Ballot
    readonly value: Value
    readonly deps: Deps
}

export function readAccept(bc: bare.ByteCursor): Accept {
    return {
        epoch: readEpoch(bc),
        id: readInstanceId(bc),
        ballot: readBallot(bc),
        value: readValue(bc),
        deps: readDeps(bc),
    }
}

export function writeAccept(bc: bare.ByteCursor, x: Accept): void {
    writeEpoch(bc, x.epoch)
    writeInstanceId(bc, x.id)
    writeBallot(bc, x.ballot)
    writeValue(bc, x.value)
    writeDeps(bc, x.deps)
}

/**
 * This is decided. Answered by Done.
 */
export type Commit = {
    readonly epoch: Epoch
    readonly id: InstanceId
    readonly value: Value
    readonly deps: Deps
}

export function readCommit(bc: bare.ByteCursor): Commit {
    return {
        epoch: readEpoch(bc),
        id: readInstanceId(bc),
        value: readValue(bc),
        deps: readDeps(bc),
    }
}

export function writeCommit(bc: bare.ByteCursor, x: Commit): void {
    writeEpoch(bc, x.epoch)
    writeInstanceId(bc, x.id)
    writeValue(bc, x.value)
    writeDeps(bc, x.deps)
}

/**
 * The explicit prepare of EPaxos: join this ballot and say what you know. Answered by RecoverOk.
 */
export type Recover = {
    readonly epoch: Epoch
    readonly id: InstanceId
    readonly ballot: Ballot
}

export function readRecover(bc: bare.ByteCursor): Recover {
    return {
        epoch: readEpoch(bc),
        id: readInstanceId(bc),
        ballot: readBallot(bc),
    }
}

export function writeRecover(bc: bare.ByteCursor, x: Recover): void {
    writeEpoch(bc, x.epoch)
    writeInstanceId(bc, x.id)
    writeBallot(bc, x.ballot)
}

/**
 * May this have been decided on the fast path? Answered by ValidateOk.
 */
export type Validate = {
    readonly epoch: Epoch
    readonly id: InstanceId
    readonly ballot: Ballot
    readonly payload: Payload
    readonly deps: Deps
}

export function readValidate(bc: bare.ByteCursor): Validate {
    return {
        epoch: readEpoch(bc),
        id: readInstanceId(bc),
        ballot: readBallot(bc),
        payload: readPayload(bc),
        deps: readDeps(bc),
    }
}

export function writeValidate(bc: bare.ByteCursor, x: Validate): void {
    writeEpoch(bc, x.epoch)
    writeInstanceId(bc, x.id)
    writeBallot(bc, x.ballot)
    writePayload(bc, x.payload)
    writeDeps(bc, x.deps)
}

/**
 * A recovery of this instance waits for others, for the count-th time. Answered by Done.
 */
export type Waiting = {
    readonly epoch: Epoch
    readonly id: InstanceId
    readonly count: number
}

export function readWaiting(bc: bare.ByteCursor): Waiting {
    return {
        epoch: readEpoch(bc),
        id: readInstanceId(bc),
        count: bare.readUintSafe(bc),
    }
}

export function writeWaiting(bc: bare.ByteCursor, x: Waiting): void {
    writeEpoch(bc, x.epoch)
    writeInstanceId(bc, x.id)
    bare.writeUintSafe(bc, x.count)
}

export type Footprints = readonly Footprint[]

export function readFootprints(bc: bare.ByteCursor): Footprints {
    const len = bare.readLength(bc, bounds.Footprints)
    if (len === 0) {
        return []
    }
    const result = [readFootprint(bc)]
    for (let i = 1; i < len; i++) {
        result[i] = readFootprint(bc)
    }
    return result
}

export function writeFootprints(bc: bare.ByteCursor, x: Footprints): void {
    bare.writeLength(bc, x.length, bounds.Footprints)
    for (let i = 0; i < x.length; i++) {
        writeFootprint(bc, x[i]!)
    }
}

/**
 * Which instances must a read of these wait for? Answered by ReadIndexOk.
 */
export type ReadIndex = {
    readonly epoch: Epoch
    readonly footprints: Footprints
}

export function readReadIndex(bc: bare.ByteCursor): ReadIndex {
    return {
        epoch: readEpoch(bc),
        footprints: readFootprints(bc),
    }
}

export function writeReadIndex(bc: bare.ByteCursor, x: ReadIndex): void {
    writeEpoch(bc, x.epoch)
    writeFootprints(bc, x.footprints)
}

/**
 * Heartbeat and anti-entropy: what the sender has. Answered by SyncOk with the same of the receiver.
 * seenCounter and seenIncarnation: the newest that the sender has seen of the receiver.
 * digest: sum modulo 2^128 over the sender's (key, value, version), big end first.
 */
export type SyncState = {
    readonly executed: Frontier
    readonly advertisedFloor: Frontier
    readonly wallMs: number
    readonly seenCounter: number
    readonly seenIncarnation: MaybeHex16
    readonly chainEpoch: MaybeEpoch
    readonly digest: Hex16
}

export function readSyncState(bc: bare.ByteCursor): SyncState {
    return {
        executed: readFrontier(bc),
        advertisedFloor: readFrontier(bc),
        wallMs: bare.readUintSafe(bc),
        seenCounter: bare.readUintSafe(bc),
        seenIncarnation: readMaybeHex16(bc),
        chainEpoch: readMaybeEpoch(bc),
        digest: readHex16(bc),
    }
}

export function writeSyncState(bc: bare.ByteCursor, x: SyncState): void {
    writeFrontier(bc, x.executed)
    writeFrontier(bc, x.advertisedFloor)
    bare.writeUintSafe(bc, x.wallMs)
    bare.writeUintSafe(bc, x.seenCounter)
    writeMaybeHex16(bc, x.seenIncarnation)
    writeMaybeEpoch(bc, x.chainEpoch)
    writeHex16(bc, x.digest)
}

export type Sync = {
    readonly state: SyncState
}

export function readSync(bc: bare.ByteCursor): Sync {
    return {
        state: readSyncState(bc),
    }
}

export function writeSync(bc: bare.ByteCursor, x: Sync): void {
    writeSyncState(bc, x.state)
}

/**
 * Slots of one column, both ends included.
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
 * Committed instances, please. Answered by Instances.
 */
export type DownloadInstances = {
    readonly ranges: SlotRanges
}

export function readDownloadInstances(bc: bare.ByteCursor): DownloadInstances {
    return {
        ranges: readSlotRanges(bc),
    }
}

export function writeDownloadInstances(bc: bare.ByteCursor, x: DownloadInstances): void {
    writeSlotRanges(bc, x.ranges)
}

/**
 * The value this replica has of a key. Answered by KvValue.
 */
export type KvGet = {
    readonly key: Key
}

export function readKvGet(bc: bare.ByteCursor): KvGet {
    return {
        key: readKey(bc),
    }
}

export function writeKvGet(bc: bare.ByteCursor, x: KvGet): void {
    writeKey(bc, x.key)
}

/**
 * Who and what are you? Answered by HealthOk.
 */
export type HealthCheck = null

/**
 * Gives a newcomer its identity; the same learnId again changes nothing. Answered by Done.
 */
export type BeginLearning = {
    readonly learnId: Text
    readonly clusterName: Text
    readonly links: ChainLinks
    readonly sources: ReplicaIds
}

export function readBeginLearning(bc: bare.ByteCursor): BeginLearning {
    return {
        learnId: readText(bc),
        clusterName: readText(bc),
        links: readChainLinks(bc),
        sources: readReplicaIds(bc),
    }
}

export function writeBeginLearning(bc: bare.ByteCursor, x: BeginLearning): void {
    writeText(bc, x.learnId)
    writeText(bc, x.clusterName)
    writeChainLinks(bc, x.links)
    writeReplicaIds(bc, x.sources)
}

/**
 * Answered by Done.
 */
export type AbortLearning = {
    readonly learnId: Text
}

export function readAbortLearning(bc: bare.ByteCursor): AbortLearning {
    return {
        learnId: readText(bc),
    }
}

export function writeAbortLearning(bc: bare.ByteCursor, x: AbortLearning): void {
    writeText(bc, x.learnId)
}

/**
 * To the coordinator's datacenter: a replica is now this. Answered by Done.
 */
export type UpdateReplicaStatus = {
    readonly replica: ReplicaId
    readonly status: ReplicaStatus
    readonly learnId: Text
}

export function readUpdateReplicaStatus(bc: bare.ByteCursor): UpdateReplicaStatus {
    return {
        replica: readReplicaId(bc),
        status: readReplicaStatus(bc),
        learnId: readText(bc),
    }
}

export function writeUpdateReplicaStatus(bc: bare.ByteCursor, x: UpdateReplicaStatus): void {
    writeReplicaId(bc, x.replica)
    writeReplicaStatus(bc, x.status)
    writeText(bc, x.learnId)
}

/**
 * To the coordinator's datacenter: the update of this name with this JSON. Answered by CoordinatorReply.
 */
export type CoordinatorRequest = {
    readonly name: Text
    readonly argument: Text
}

export function readCoordinatorRequest(bc: bare.ByteCursor): CoordinatorRequest {
    return {
        name: readText(bc),
        argument: readText(bc),
    }
}

export function writeCoordinatorRequest(bc: bare.ByteCursor, x: CoordinatorRequest): void {
    writeText(bc, x.name)
    writeText(bc, x.argument)
}

/**
 * Links that the receiver may lack. Answered by Config with those that the sender may lack.
 */
export type UpdateConfig = {
    readonly links: ChainLinks
}

export function readUpdateConfig(bc: bare.ByteCursor): UpdateConfig {
    return {
        links: readChainLinks(bc),
    }
}

export function writeUpdateConfig(bc: bare.ByteCursor, x: UpdateConfig): void {
    writeChainLinks(bc, x.links)
}

/**
 * Links after this epoch, please. Answered by Config.
 */
export type FetchConfig = {
    readonly afterEpoch: MaybeEpoch
}

export function readFetchConfig(bc: bare.ByteCursor): FetchConfig {
    return {
        afterEpoch: readMaybeEpoch(bc),
    }
}

export function writeFetchConfig(bc: bare.ByteCursor, x: FetchConfig): void {
    writeMaybeEpoch(bc, x.afterEpoch)
}

/**
 * Take no more part in this epoch, and report. Answered by FreezeOk.
 */
export type Freeze = {
    readonly epoch: Epoch
}

export function readFreeze(bc: bare.ByteCursor): Freeze {
    return {
        epoch: readEpoch(bc),
    }
}

export function writeFreeze(bc: bare.ByteCursor, x: Freeze): void {
    writeEpoch(bc, x.epoch)
}

/**
 * Single decree that closes an epoch, first round. Answered by ClosePromise or CloseNack.
 */
export type ClosePrepare = {
    readonly epoch: Epoch
    readonly ballot: Ballot
}

export function readClosePrepare(bc: bare.ByteCursor): ClosePrepare {
    return {
        epoch: readEpoch(bc),
        ballot: readBallot(bc),
    }
}

export function writeClosePrepare(bc: bare.ByteCursor, x: ClosePrepare): void {
    writeEpoch(bc, x.epoch)
    writeBallot(bc, x.ballot)
}

/**
 * Single decree that closes an epoch, second round. Answered by CloseAccepted or CloseNack.
 */
export type CloseAccept = {
    readonly epoch: Epoch
    readonly ballot: Ballot
    readonly link: ChainLink
}

export function readCloseAccept(bc: bare.ByteCursor): CloseAccept {
    return {
        epoch: readEpoch(bc),
        ballot: readBallot(bc),
        link: readChainLink(bc),
    }
}

export function writeCloseAccept(bc: bare.ByteCursor, x: CloseAccept): void {
    writeEpoch(bc, x.epoch)
    writeBallot(bc, x.ballot)
    writeChainLink(bc, x.link)
}

/**
 * The next page of the replicated state, "" for the first. Answered by SnapshotRecords.
 */
export type SnapshotPage = {
    readonly cursor: Text
}

export function readSnapshotPage(bc: bare.ByteCursor): SnapshotPage {
    return {
        cursor: readText(bc),
    }
}

export function writeSnapshotPage(bc: bare.ByteCursor, x: SnapshotPage): void {
    writeText(bc, x.cursor)
}

/**
 * Changes after a position; "" asks for the position now. Answered by SnapshotChangesOk.
 */
export type SnapshotChanges = {
    readonly after: Text
}

export function readSnapshotChanges(bc: bare.ByteCursor): SnapshotChanges {
    return {
        after: readText(bc),
    }
}

export function writeSnapshotChanges(bc: bare.ByteCursor, x: SnapshotChanges): void {
    writeText(bc, x.after)
}

/**
 * A Commit whose value is the payload with this hash: the SHA-256 of its bytes as a Payload. The reply is Done or PayloadMissing.
 */
export type ShortCommit = {
    readonly epoch: Epoch
    readonly id: InstanceId
    readonly payloadHash: Hex32
    readonly deps: Deps
}

export function readShortCommit(bc: bare.ByteCursor): ShortCommit {
    return {
        epoch: readEpoch(bc),
        id: readInstanceId(bc),
        payloadHash: readHex32(bc),
        deps: readDeps(bc),
    }
}

export function writeShortCommit(bc: bare.ByteCursor, x: ShortCommit): void {
    writeEpoch(bc, x.epoch)
    writeInstanceId(bc, x.id)
    writeHex32(bc, x.payloadHash)
    writeDeps(bc, x.deps)
}

/**
 * Which instances must a list wait for? The reply is ReadIndexOk, with the executed prefix as its floor.
 */
export type ReadIndexAll = {
    readonly epoch: Epoch
}

export function readReadIndexAll(bc: bare.ByteCursor): ReadIndexAll {
    return {
        epoch: readEpoch(bc),
    }
}

export function writeReadIndexAll(bc: bare.ByteCursor, x: ReadIndexAll): void {
    writeEpoch(bc, x.epoch)
}

/**
 * What does the receiver know of the members? The reply is ReportsOk.
 */
export type Reports = null

/**
 * Has a full store stalled the receiver's execution? The reply is StoreFullOk.
 */
export type StoreFull = null

/**
 * The digest of the receiver's data at the end of this epoch. The reply is EndDigestOk.
 */
export type EndDigest = {
    readonly epoch: Epoch
}

export function readEndDigest(bc: bare.ByteCursor): EndDigest {
    return {
        epoch: readEpoch(bc),
    }
}

export function writeEndDigest(bc: bare.ByteCursor, x: EndDigest): void {
    writeEpoch(bc, x.epoch)
}

/**
 * The receiver's settings, and the state of its store. The sender need not be a member. The reply is CandidateOk.
 */
export type Candidate = null

/**
 * FORM: become the first replica. CHECK: only confirm that all datacenters can be reached.
 */
export type InitStep = "check" | "form"

export function readInitStep(bc: bare.ByteCursor): InitStep {
    const offset = bc.offset
    const tag = bare.readU8(bc)
    switch (tag) {
        case 0:
            return "check"
        case 1:
            return "form"
        default: {
            bc.offset = offset
            throw new bare.BareError(offset, "invalid tag")
        }
    }
}

export function writeInitStep(bc: bare.ByteCursor, x: InitStep): void {
    switch (x) {
        case "check": {
            bare.writeU8(bc, 0)
            break
        }
        case "form": {
            bare.writeU8(bc, 1)
            break
        }
    }
}

export type Founder = {
    readonly name: Text
    readonly peerUrl: Text
}

export function readFounder(bc: bare.ByteCursor): Founder {
    return {
        name: readText(bc),
        peerUrl: readText(bc),
    }
}

export function writeFounder(bc: bare.ByteCursor, x: Founder): void {
    writeText(bc, x.name)
    writeText(bc, x.peerUrl)
}

export type Founders = readonly Founder[]

export function readFounders(bc: bare.ByteCursor): Founders {
    const len = bare.readLength(bc, bounds.Founders)
    if (len === 0) {
        return []
    }
    const result = [readFounder(bc)]
    for (let i = 1; i < len; i++) {
        result[i] = readFounder(bc)
    }
    return result
}

export function writeFounders(bc: bare.ByteCursor, x: Founders): void {
    bare.writeLength(bc, x.length, bounds.Founders)
    for (let i = 0; i < x.length; i++) {
        writeFounder(bc, x[i]!)
    }
}

/**
 * A step of `epoxy init`. The sender need not be a member. The reply is InitOk.
 */
export type Init = {
    readonly step: InitStep
    readonly datacenters: Founders
    readonly single: boolean
    readonly purgeTombstones: boolean
}

export function readInit(bc: bare.ByteCursor): Init {
    return {
        step: readInitStep(bc),
        datacenters: readFounders(bc),
        single: bare.readBool(bc),
        purgeTombstones: bare.readBool(bc),
    }
}

export function writeInit(bc: bare.ByteCursor, x: Init): void {
    writeInitStep(bc, x.step)
    writeFounders(bc, x.datacenters)
    bare.writeBool(bc, x.single)
    bare.writeBool(bc, x.purgeTombstones)
}

/**
 * The receiver's copy of a key. The reply is KeyCopyOk.
 */
export type KeyCopy = {
    readonly key: Key
}

export function readKeyCopy(bc: bare.ByteCursor): KeyCopy {
    return {
        key: readKey(bc),
    }
}

export function writeKeyCopy(bc: bare.ByteCursor, x: KeyCopy): void {
    writeKey(bc, x.key)
}

/**
 * The reply is a Document with the body of GET /v1/instances/R.SLOT.
 */
export type InstanceView = {
    readonly id: InstanceId
}

export function readInstanceView(bc: bare.ByteCursor): InstanceView {
    return {
        id: readInstanceId(bc),
    }
}

export function writeInstanceView(bc: bare.ByteCursor, x: InstanceView): void {
    writeInstanceId(bc, x.id)
}

/**
 * The reply is a Document with the body of GET /console/own. `forOverview`: a cached state of the coordinator will do.
 */
export type OwnView = {
    readonly forOverview: boolean
}

export function readOwnView(bc: bare.ByteCursor): OwnView {
    return {
        forOverview: bare.readBool(bc),
    }
}

export function writeOwnView(bc: bare.ByteCursor, x: OwnView): void {
    bare.writeBool(bc, x.forOverview)
}

/**
 * Inspect is defined in inspect-v1.bare.
 */
export type Request =
    | { readonly tag: "PreAccept"; readonly val: PreAccept }
    | { readonly tag: "Accept"; readonly val: Accept }
    | { readonly tag: "Commit"; readonly val: Commit }
    | { readonly tag: "Recover"; readonly val: Recover }
    | { readonly tag: "Validate"; readonly val: Validate }
    | { readonly tag: "Waiting"; readonly val: Waiting }
    | { readonly tag: "ReadIndex"; readonly val: ReadIndex }
    | { readonly tag: "Sync"; readonly val: Sync }
    | { readonly tag: "DownloadInstances"; readonly val: DownloadInstances }
    | { readonly tag: "KvGet"; readonly val: KvGet }
    | { readonly tag: "HealthCheck"; readonly val: HealthCheck }
    | { readonly tag: "BeginLearning"; readonly val: BeginLearning }
    | { readonly tag: "AbortLearning"; readonly val: AbortLearning }
    | { readonly tag: "UpdateReplicaStatus"; readonly val: UpdateReplicaStatus }
    | { readonly tag: "CoordinatorRequest"; readonly val: CoordinatorRequest }
    | { readonly tag: "UpdateConfig"; readonly val: UpdateConfig }
    | { readonly tag: "FetchConfig"; readonly val: FetchConfig }
    | { readonly tag: "Freeze"; readonly val: Freeze }
    | { readonly tag: "ClosePrepare"; readonly val: ClosePrepare }
    | { readonly tag: "CloseAccept"; readonly val: CloseAccept }
    | { readonly tag: "SnapshotPage"; readonly val: SnapshotPage }
    | { readonly tag: "SnapshotChanges"; readonly val: SnapshotChanges }
    | { readonly tag: "ShortCommit"; readonly val: ShortCommit }
    | { readonly tag: "Reports"; readonly val: Reports }
    | { readonly tag: "StoreFull"; readonly val: StoreFull }
    | { readonly tag: "EndDigest"; readonly val: EndDigest }
    | { readonly tag: "Inspect"; readonly val: Inspect }
    | { readonly tag: "ReadIndexAll"; readonly val: ReadIndexAll }
    | { readonly tag: "Candidate"; readonly val: Candidate }
    | { readonly tag: "Init"; readonly val: Init }
    | { readonly tag: "KeyCopy"; readonly val: KeyCopy }
    | { readonly tag: "InstanceView"; readonly val: InstanceView }
    | { readonly tag: "OwnView"; readonly val: OwnView }

export function readRequest(bc: bare.ByteCursor): Request {
    const offset = bc.offset
    const tag = bare.readU8(bc)
    switch (tag) {
        case 0:
            return { tag: "PreAccept", val: readPreAccept(bc) }
        case 1:
            return { tag: "Accept", val: readAccept(bc) }
        case 2:
            return { tag: "Commit", val: readCommit(bc) }
        case 3:
            return { tag: "Recover", val: readRecover(bc) }
        case 4:
            return { tag: "Validate", val: readValidate(bc) }
        case 5:
            return { tag: "Waiting", val: readWaiting(bc) }
        case 6:
            return { tag: "ReadIndex", val: readReadIndex(bc) }
        case 7:
            return { tag: "Sync", val: readSync(bc) }
        case 8:
            return { tag: "DownloadInstances", val: readDownloadInstances(bc) }
        case 9:
            return { tag: "KvGet", val: readKvGet(bc) }
        case 10:
            return { tag: "HealthCheck", val: null }
        case 11:
            return { tag: "BeginLearning", val: readBeginLearning(bc) }
        case 12:
            return { tag: "AbortLearning", val: readAbortLearning(bc) }
        case 13:
            return { tag: "UpdateReplicaStatus", val: readUpdateReplicaStatus(bc) }
        case 14:
            return { tag: "CoordinatorRequest", val: readCoordinatorRequest(bc) }
        case 15:
            return { tag: "UpdateConfig", val: readUpdateConfig(bc) }
        case 16:
            return { tag: "FetchConfig", val: readFetchConfig(bc) }
        case 17:
            return { tag: "Freeze", val: readFreeze(bc) }
        case 18:
            return { tag: "ClosePrepare", val: readClosePrepare(bc) }
        case 19:
            return { tag: "CloseAccept", val: readCloseAccept(bc) }
        case 20:
            return { tag: "SnapshotPage", val: readSnapshotPage(bc) }
        case 21:
            return { tag: "SnapshotChanges", val: readSnapshotChanges(bc) }
        case 22:
            return { tag: "ShortCommit", val: readShortCommit(bc) }
        case 23:
            return { tag: "Reports", val: null }
        case 24:
            return { tag: "StoreFull", val: null }
        case 25:
            return { tag: "EndDigest", val: readEndDigest(bc) }
        case 26:
            return { tag: "Inspect", val: readInspect(bc) }
        case 27:
            return { tag: "ReadIndexAll", val: readReadIndexAll(bc) }
        case 28:
            return { tag: "Candidate", val: null }
        case 29:
            return { tag: "Init", val: readInit(bc) }
        case 30:
            return { tag: "KeyCopy", val: readKeyCopy(bc) }
        case 31:
            return { tag: "InstanceView", val: readInstanceView(bc) }
        case 32:
            return { tag: "OwnView", val: readOwnView(bc) }
        default: {
            bc.offset = offset
            throw new bare.BareError(offset, "invalid tag")
        }
    }
}

export function writeRequest(bc: bare.ByteCursor, x: Request): void {
    switch (x.tag) {
        case "PreAccept": {
            bare.writeU8(bc, 0)
            writePreAccept(bc, x.val)
            break
        }
        case "Accept": {
            bare.writeU8(bc, 1)
            writeAccept(bc, x.val)
            break
        }
        case "Commit": {
            bare.writeU8(bc, 2)
            writeCommit(bc, x.val)
            break
        }
        case "Recover": {
            bare.writeU8(bc, 3)
            writeRecover(bc, x.val)
            break
        }
        case "Validate": {
            bare.writeU8(bc, 4)
            writeValidate(bc, x.val)
            break
        }
        case "Waiting": {
            bare.writeU8(bc, 5)
            writeWaiting(bc, x.val)
            break
        }
        case "ReadIndex": {
            bare.writeU8(bc, 6)
            writeReadIndex(bc, x.val)
            break
        }
        case "Sync": {
            bare.writeU8(bc, 7)
            writeSync(bc, x.val)
            break
        }
        case "DownloadInstances": {
            bare.writeU8(bc, 8)
            writeDownloadInstances(bc, x.val)
            break
        }
        case "KvGet": {
            bare.writeU8(bc, 9)
            writeKvGet(bc, x.val)
            break
        }
        case "HealthCheck": {
            bare.writeU8(bc, 10)
            break
        }
        case "BeginLearning": {
            bare.writeU8(bc, 11)
            writeBeginLearning(bc, x.val)
            break
        }
        case "AbortLearning": {
            bare.writeU8(bc, 12)
            writeAbortLearning(bc, x.val)
            break
        }
        case "UpdateReplicaStatus": {
            bare.writeU8(bc, 13)
            writeUpdateReplicaStatus(bc, x.val)
            break
        }
        case "CoordinatorRequest": {
            bare.writeU8(bc, 14)
            writeCoordinatorRequest(bc, x.val)
            break
        }
        case "UpdateConfig": {
            bare.writeU8(bc, 15)
            writeUpdateConfig(bc, x.val)
            break
        }
        case "FetchConfig": {
            bare.writeU8(bc, 16)
            writeFetchConfig(bc, x.val)
            break
        }
        case "Freeze": {
            bare.writeU8(bc, 17)
            writeFreeze(bc, x.val)
            break
        }
        case "ClosePrepare": {
            bare.writeU8(bc, 18)
            writeClosePrepare(bc, x.val)
            break
        }
        case "CloseAccept": {
            bare.writeU8(bc, 19)
            writeCloseAccept(bc, x.val)
            break
        }
        case "SnapshotPage": {
            bare.writeU8(bc, 20)
            writeSnapshotPage(bc, x.val)
            break
        }
        case "SnapshotChanges": {
            bare.writeU8(bc, 21)
            writeSnapshotChanges(bc, x.val)
            break
        }
        case "ShortCommit": {
            bare.writeU8(bc, 22)
            writeShortCommit(bc, x.val)
            break
        }
        case "Reports": {
            bare.writeU8(bc, 23)
            break
        }
        case "StoreFull": {
            bare.writeU8(bc, 24)
            break
        }
        case "EndDigest": {
            bare.writeU8(bc, 25)
            writeEndDigest(bc, x.val)
            break
        }
        case "Inspect": {
            bare.writeU8(bc, 26)
            writeInspect(bc, x.val)
            break
        }
        case "ReadIndexAll": {
            bare.writeU8(bc, 27)
            writeReadIndexAll(bc, x.val)
            break
        }
        case "Candidate": {
            bare.writeU8(bc, 28)
            break
        }
        case "Init": {
            bare.writeU8(bc, 29)
            writeInit(bc, x.val)
            break
        }
        case "KeyCopy": {
            bare.writeU8(bc, 30)
            writeKeyCopy(bc, x.val)
            break
        }
        case "InstanceView": {
            bare.writeU8(bc, 31)
            writeInstanceView(bc, x.val)
            break
        }
        case "OwnView": {
            bare.writeU8(bc, 32)
            writeOwnView(bc, x.val)
            break
        }
    }
}

/**
 * deps: those of the request and what the voter knows to conflict.
 */
export type PreAcceptOk = {
    readonly id: InstanceId
    readonly deps: Deps
}

export function readPreAcceptOk(bc: bare.ByteCursor): PreAcceptOk {
    return {
        id: readInstanceId(bc),
        deps: readDeps(bc),
    }
}

export function writePreAcceptOk(bc: bare.ByteCursor, x: PreAcceptOk): void {
    writeInstanceId(bc, x.id)
    writeDeps(bc, x.deps)
}

export type AcceptOk = {
    readonly id: InstanceId
    readonly ballot: Ballot
}

export function readAcceptOk(bc: bare.ByteCursor): AcceptOk {
    return {
        id: readInstanceId(bc),
        ballot: readBallot(bc),
    }
}

export function writeAcceptOk(bc: bare.ByteCursor, x: AcceptOk): void {
    writeInstanceId(bc, x.id)
    writeBallot(bc, x.ballot)
}

function read7(bc: bare.ByteCursor): Payload | null {
    return bare.readBool(bc) ? readPayload(bc) : null
}

function write7(bc: bare.ByteCursor, x: Payload | null): void {
    bare.writeBool(bc, x != null)
    if (x != null) {
        writePayload(bc, x)
    }
}

function read8(bc: bare.ByteCursor): Deps | null {
    return bare.readBool(bc) ? readDeps(bc) : null
}

function write8(bc: bare.ByteCursor, x: Deps | null): void {
    bare.writeBool(bc, x != null)
    if (x != null) {
        writeDeps(bc, x)
    }
}

/**
 * What the voter knows. initPayload and initDeps are the owner's own; both or neither.
 */
export type RecoverOk = {
    readonly id: InstanceId
    readonly ballot: Ballot
    readonly phase: Phase
    readonly acceptedBallot: Ballot
    readonly value: MaybeValue
    readonly deps: Deps
    readonly initPayload: Payload | null
    readonly initDeps: Deps | null
}

export function readRecoverOk(bc: bare.ByteCursor): RecoverOk {
    return {
        id: readInstanceId(bc),
        ballot: readBallot(bc),
        phase: readPhase(bc),
        acceptedBallot: readBallot(bc),
        value: readMaybeValue(bc),
        deps: readDeps(bc),
        initPayload: read7(bc),
        initDeps: read8(bc),
    }
}

export function writeRecoverOk(bc: bare.ByteCursor, x: RecoverOk): void {
    writeInstanceId(bc, x.id)
    writeBallot(bc, x.ballot)
    writePhase(bc, x.phase)
    writeBallot(bc, x.acceptedBallot)
    writeMaybeValue(bc, x.value)
    writeDeps(bc, x.deps)
    write7(bc, x.initPayload)
    write8(bc, x.initDeps)
}

export type ValidateConflict = {
    readonly id: InstanceId
    readonly committed: boolean
}

export function readValidateConflict(bc: bare.ByteCursor): ValidateConflict {
    return {
        id: readInstanceId(bc),
        committed: bare.readBool(bc),
    }
}

export function writeValidateConflict(bc: bare.ByteCursor, x: ValidateConflict): void {
    writeInstanceId(bc, x.id)
    bare.writeBool(bc, x.committed)
}

export type ValidateConflicts = readonly ValidateConflict[]

export function readValidateConflicts(bc: bare.ByteCursor): ValidateConflicts {
    const len = bare.readLength(bc, bounds.ValidateConflicts)
    if (len === 0) {
        return []
    }
    const result = [readValidateConflict(bc)]
    for (let i = 1; i < len; i++) {
        result[i] = readValidateConflict(bc)
    }
    return result
}

export function writeValidateConflicts(bc: bare.ByteCursor, x: ValidateConflicts): void {
    bare.writeLength(bc, x.length, bounds.ValidateConflicts)
    for (let i = 0; i < x.length; i++) {
        writeValidateConflict(bc, x[i]!)
    }
}

/**
 * Instances that conflict and have no place in the given order.
 */
export type ValidateOk = {
    readonly id: InstanceId
    readonly ballot: Ballot
    readonly conflicts: ValidateConflicts
}

export function readValidateOk(bc: bare.ByteCursor): ValidateOk {
    return {
        id: readInstanceId(bc),
        ballot: readBallot(bc),
        conflicts: readValidateConflicts(bc),
    }
}

export function writeValidateOk(bc: bare.ByteCursor, x: ValidateOk): void {
    writeInstanceId(bc, x.id)
    writeBallot(bc, x.ballot)
    writeValidateConflicts(bc, x.conflicts)
}

/**
 * It is decided already.
 */
export type Committed = {
    readonly id: InstanceId
    readonly value: Value
    readonly deps: Deps
}

export function readCommitted(bc: bare.ByteCursor): Committed {
    return {
        id: readInstanceId(bc),
        value: readValue(bc),
        deps: readDeps(bc),
    }
}

export function writeCommitted(bc: bare.ByteCursor, x: Committed): void {
    writeInstanceId(bc, x.id)
    writeValue(bc, x.value)
    writeDeps(bc, x.deps)
}

/**
 * It is executed everywhere and forgotten.
 */
export type SettledInstance = {
    readonly id: InstanceId
}

export function readSettledInstance(bc: bare.ByteCursor): SettledInstance {
    return {
        id: readInstanceId(bc),
    }
}

export function writeSettledInstance(bc: bare.ByteCursor, x: SettledInstance): void {
    writeInstanceId(bc, x.id)
}

/**
 * The voter has joined this higher ballot.
 */
export type Nack = {
    readonly id: InstanceId
    readonly ballot: Ballot
}

export function readNack(bc: bare.ByteCursor): Nack {
    return {
        id: readInstanceId(bc),
        ballot: readBallot(bc),
    }
}

export function writeNack(bc: bare.ByteCursor, x: Nack): void {
    writeInstanceId(bc, x.id)
    writeBallot(bc, x.ballot)
}

/**
 * Done, nothing to tell.
 */
export type Done = null

/**
 * The sender's epoch is over: here are the links it lacks.
 */
export type StaleEpoch = {
    readonly links: ChainLinks
}

export function readStaleEpoch(bc: bare.ByteCursor): StaleEpoch {
    return {
        links: readChainLinks(bc),
    }
}

export function writeStaleEpoch(bc: bare.ByteCursor, x: StaleEpoch): void {
    writeChainLinks(bc, x.links)
}

/**
 * This epoch takes nothing new.
 */
export type Frozen = {
    readonly epoch: Epoch
}

export function readFrozen(bc: bare.ByteCursor): Frozen {
    return {
        epoch: readEpoch(bc),
    }
}

export function writeFrozen(bc: bare.ByteCursor, x: Frozen): void {
    writeEpoch(bc, x.epoch)
}

/**
 * The receiver does not vote in the epoch asked for.
 */
export type NotVoting = {
    readonly epoch: MaybeEpoch
    readonly status: ReplicaStatus
}

export function readNotVoting(bc: bare.ByteCursor): NotVoting {
    return {
        epoch: readMaybeEpoch(bc),
        status: readReplicaStatus(bc),
    }
}

export function writeNotVoting(bc: bare.ByteCursor, x: NotVoting): void {
    writeMaybeEpoch(bc, x.epoch)
    writeReplicaStatus(bc, x.status)
}

export type ReadIndexOk = {
    readonly ids: InstanceIds
    readonly hasAdders: boolean
    readonly globalFloor: Frontier
}

export function readReadIndexOk(bc: bare.ByteCursor): ReadIndexOk {
    return {
        ids: readInstanceIds(bc),
        hasAdders: bare.readBool(bc),
        globalFloor: readFrontier(bc),
    }
}

export function writeReadIndexOk(bc: bare.ByteCursor, x: ReadIndexOk): void {
    writeInstanceIds(bc, x.ids)
    bare.writeBool(bc, x.hasAdders)
    writeFrontier(bc, x.globalFloor)
}

export type SyncOk = {
    readonly state: SyncState
}

export function readSyncOk(bc: bare.ByteCursor): SyncOk {
    return {
        state: readSyncState(bc),
    }
}

export function writeSyncOk(bc: bare.ByteCursor, x: SyncOk): void {
    writeSyncState(bc, x.state)
}

export type CommittedInstance = {
    readonly id: InstanceId
    readonly epoch: Epoch
    readonly value: Value
    readonly deps: Deps
}

export function readCommittedInstance(bc: bare.ByteCursor): CommittedInstance {
    return {
        id: readInstanceId(bc),
        epoch: readEpoch(bc),
        value: readValue(bc),
        deps: readDeps(bc),
    }
}

export function writeCommittedInstance(bc: bare.ByteCursor, x: CommittedInstance): void {
    writeInstanceId(bc, x.id)
    writeEpoch(bc, x.epoch)
    writeValue(bc, x.value)
    writeDeps(bc, x.deps)
}

export type CommittedInstances = readonly CommittedInstance[]

export function readCommittedInstances(bc: bare.ByteCursor): CommittedInstances {
    const len = bare.readLength(bc, bounds.CommittedInstances)
    if (len === 0) {
        return []
    }
    const result = [readCommittedInstance(bc)]
    for (let i = 1; i < len; i++) {
        result[i] = readCommittedInstance(bc)
    }
    return result
}

export function writeCommittedInstances(bc: bare.ByteCursor, x: CommittedInstances): void {
    bare.writeLength(bc, x.length, bounds.CommittedInstances)
    for (let i = 0; i < x.length; i++) {
        writeCommittedInstance(bc, x[i]!)
    }
}

export type Instances = {
    readonly instances: CommittedInstances
}

export function readInstances(bc: bare.ByteCursor): Instances {
    return {
        instances: readCommittedInstances(bc),
    }
}

export function writeInstances(bc: bare.ByteCursor, x: Instances): void {
    writeCommittedInstances(bc, x.instances)
}

export type KvValue = {
    readonly value: MaybeBytes
    readonly version: number
}

export function readKvValue(bc: bare.ByteCursor): KvValue {
    return {
        value: readMaybeBytes(bc),
        version: bare.readUintSafe(bc),
    }
}

export function writeKvValue(bc: bare.ByteCursor, x: KvValue): void {
    writeMaybeBytes(bc, x.value)
    bare.writeUintSafe(bc, x.version)
}

export type HealthOk = {
    readonly clusterId: MaybeHex16
    readonly replica: MaybeReplicaId
    readonly incarnation: MaybeHex16
    readonly status: ReplicaStatus
    readonly build: Text
}

export function readHealthOk(bc: bare.ByteCursor): HealthOk {
    return {
        clusterId: readMaybeHex16(bc),
        replica: readMaybeReplicaId(bc),
        incarnation: readMaybeHex16(bc),
        status: readReplicaStatus(bc),
        build: readText(bc),
    }
}

export function writeHealthOk(bc: bare.ByteCursor, x: HealthOk): void {
    writeMaybeHex16(bc, x.clusterId)
    writeMaybeReplicaId(bc, x.replica)
    writeMaybeHex16(bc, x.incarnation)
    writeReplicaStatus(bc, x.status)
    writeText(bc, x.build)
}

/**
 * id: of the replica that was added, 0 for none.
 */
export type CoordinatorReply = {
    readonly generation: number
    readonly id: number
}

export function readCoordinatorReply(bc: bare.ByteCursor): CoordinatorReply {
    return {
        generation: bare.readUintSafe(bc),
        id: bare.readUintSafe(bc),
    }
}

export function writeCoordinatorReply(bc: bare.ByteCursor, x: CoordinatorReply): void {
    bare.writeUintSafe(bc, x.generation)
    bare.writeUintSafe(bc, x.id)
}

export type Config = {
    readonly links: ChainLinks
}

export function readConfig(bc: bare.ByteCursor): Config {
    return {
        links: readChainLinks(bc),
    }
}

export function writeConfig(bc: bare.ByteCursor, x: Config): void {
    writeChainLinks(bc, x.links)
}

export type FreezeOk = {
    readonly reported: Settled
}

export function readFreezeOk(bc: bare.ByteCursor): FreezeOk {
    return {
        reported: readSettled(bc),
    }
}

export function writeFreezeOk(bc: bare.ByteCursor, x: FreezeOk): void {
    writeSettled(bc, x.reported)
}

function read9(bc: bare.ByteCursor): AcceptedLink | null {
    return bare.readBool(bc) ? readAcceptedLink(bc) : null
}

function write9(bc: bare.ByteCursor, x: AcceptedLink | null): void {
    bare.writeBool(bc, x != null)
    if (x != null) {
        writeAcceptedLink(bc, x)
    }
}

export type ClosePromise = {
    readonly accepted: AcceptedLink | null
}

export function readClosePromise(bc: bare.ByteCursor): ClosePromise {
    return {
        accepted: read9(bc),
    }
}

export function writeClosePromise(bc: bare.ByteCursor, x: ClosePromise): void {
    write9(bc, x.accepted)
}

export type CloseAccepted = null

export type CloseNack = {
    readonly ballot: Ballot
}

export function readCloseNack(bc: bare.ByteCursor): CloseNack {
    return {
        ballot: readBallot(bc),
    }
}

export function writeCloseNack(bc: bare.ByteCursor, x: CloseNack): void {
    writeBallot(bc, x.ballot)
}

function read10(bc: bare.ByteCursor): Text | null {
    return bare.readBool(bc) ? readText(bc) : null
}

function write10(bc: bare.ByteCursor, x: Text | null): void {
    bare.writeBool(bc, x != null)
    if (x != null) {
        writeText(bc, x)
    }
}

/**
 * No cursor: this was the last page.
 */
export type SnapshotRecords = {
    readonly writes: StateWrites
    readonly cursor: Text | null
}

export function readSnapshotRecords(bc: bare.ByteCursor): SnapshotRecords {
    return {
        writes: readStateWrites(bc),
        cursor: read10(bc),
    }
}

export function writeSnapshotRecords(bc: bare.ByteCursor, x: SnapshotRecords): void {
    writeStateWrites(bc, x.writes)
    write10(bc, x.cursor)
}

export type Changes = readonly Change[]

export function readChanges(bc: bare.ByteCursor): Changes {
    const len = bare.readLength(bc, bounds.Changes)
    if (len === 0) {
        return []
    }
    const result = [readChange(bc)]
    for (let i = 1; i < len; i++) {
        result[i] = readChange(bc)
    }
    return result
}

export function writeChanges(bc: bare.ByteCursor, x: Changes): void {
    bare.writeLength(bc, x.length, bounds.Changes)
    for (let i = 0; i < x.length; i++) {
        writeChange(bc, x[i]!)
    }
}

export type ExecutedSet = {
    readonly prefix: Frontier
    readonly listed: InstanceIds
}

export function readExecutedSet(bc: bare.ByteCursor): ExecutedSet {
    return {
        prefix: readFrontier(bc),
        listed: readInstanceIds(bc),
    }
}

export function writeExecutedSet(bc: bare.ByteCursor, x: ExecutedSet): void {
    writeFrontier(bc, x.prefix)
    writeInstanceIds(bc, x.listed)
}

function read11(bc: bare.ByteCursor): ExecutedSet | null {
    return bare.readBool(bc) ? readExecutedSet(bc) : null
}

function write11(bc: bare.ByteCursor, x: ExecutedSet | null): void {
    bare.writeBool(bc, x != null)
    if (x != null) {
        writeExecutedSet(bc, x)
    }
}

/**
 * With the last page, the executed set at that position.
 */
export type SnapshotChangesOk = {
    readonly changes: Changes
    readonly position: Text
    readonly executed: ExecutedSet | null
}

export function readSnapshotChangesOk(bc: bare.ByteCursor): SnapshotChangesOk {
    return {
        changes: readChanges(bc),
        position: readText(bc),
        executed: read11(bc),
    }
}

export function writeSnapshotChangesOk(bc: bare.ByteCursor, x: SnapshotChangesOk): void {
    writeChanges(bc, x.changes)
    writeText(bc, x.position)
    write11(bc, x.executed)
}

/**
 * The receiver won't: one of the codes of the client API.
 */
export type Refused = {
    readonly code: Text
    readonly message: Text
}

export function readRefused(bc: bare.ByteCursor): Refused {
    return {
        code: readText(bc),
        message: readText(bc),
    }
}

export function writeRefused(bc: bare.ByteCursor, x: Refused): void {
    writeText(bc, x.code)
    writeText(bc, x.message)
}

/**
 * As KvValue, for a key that belongs to a lease.
 */
export type LeasedKvValue = {
    readonly value: Bytes
    readonly version: number
    readonly lease: LeaseId
}

export function readLeasedKvValue(bc: bare.ByteCursor): LeasedKvValue {
    return {
        value: readBytes(bc),
        version: bare.readUintSafe(bc),
        lease: readLeaseId(bc),
    }
}

export function writeLeasedKvValue(bc: bare.ByteCursor, x: LeasedKvValue): void {
    writeBytes(bc, x.value)
    bare.writeUintSafe(bc, x.version)
    writeLeaseId(bc, x.lease)
}

/**
 * As KvValue, for a key with a note.
 */
export type NotedKvValue = {
    readonly value: MaybeBytes
    readonly version: number
    readonly note: number
}

export function readNotedKvValue(bc: bare.ByteCursor): NotedKvValue {
    return {
        value: readMaybeBytes(bc),
        version: bare.readUintSafe(bc),
        note: bare.readUintSafe(bc),
    }
}

export function writeNotedKvValue(bc: bare.ByteCursor, x: NotedKvValue): void {
    writeMaybeBytes(bc, x.value)
    bare.writeUintSafe(bc, x.version)
    bare.writeUintSafe(bc, x.note)
}

/**
 * The receiver has no payload with that hash for the instance, and wrote nothing.
 */
export type PayloadMissing = null

/**
 * A name in the index of replicated records, or a bound of a range of them: at most 1,026 bytes.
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
 * `before` is excluded. `sum`: that of the sender's hashes in the range, modulo 2^48.
 */
export type InspectedRange = {
    readonly from: StateName
    readonly before: StateName
    readonly sum: number
}

export function readInspectedRange(bc: bare.ByteCursor): InspectedRange {
    return {
        from: readStateName(bc),
        before: readStateName(bc),
        sum: bare.readUintSafe(bc),
    }
}

export function writeInspectedRange(bc: bare.ByteCursor, x: InspectedRange): void {
    writeStateName(bc, x.from)
    writeStateName(bc, x.before)
    bare.writeUintSafe(bc, x.sum)
}

function read12(bc: bare.ByteCursor): InspectedRange | null {
    return bare.readBool(bc) ? readInspectedRange(bc) : null
}

function write12(bc: bare.ByteCursor, x: InspectedRange | null): void {
    bare.writeBool(bc, x != null)
    if (x != null) {
        writeInspectedRange(bc, x)
    }
}

/**
 * Sent as a SnapshotChanges whose position is "inspect " and these bytes in base64. An older build refuses that position.
 */
export type Inspect = {
    readonly after: ExecutedSet
    readonly range: InspectedRange | null
    readonly names: StateNames
}

export function readInspect(bc: bare.ByteCursor): Inspect {
    return {
        after: readExecutedSet(bc),
        range: read12(bc),
        names: readStateNames(bc),
    }
}

export function writeInspect(bc: bare.ByteCursor, x: Inspect): void {
    writeExecutedSet(bc, x.after)
    write12(bc, x.range)
    writeStateNames(bc, x.names)
}

export type RecordCondition = "intact" | "lost" | "corrupt"

export function readRecordCondition(bc: bare.ByteCursor): RecordCondition {
    const offset = bc.offset
    const tag = bare.readU8(bc)
    switch (tag) {
        case 0:
            return "intact"
        case 1:
            return "lost"
        case 2:
            return "corrupt"
        default: {
            bc.offset = offset
            throw new bare.BareError(offset, "invalid tag")
        }
    }
}

export function writeRecordCondition(bc: bare.ByteCursor, x: RecordCondition): void {
    switch (x) {
        case "intact": {
            bare.writeU8(bc, 0)
            break
        }
        case "lost": {
            bare.writeU8(bc, 1)
            break
        }
        case "corrupt": {
            bare.writeU8(bc, 2)
            break
        }
    }
}

/**
 * `hash`: the first 48 bits of the record's hash in the digest.
 */
export type InspectedRecord = {
    readonly name: StateName
    readonly condition: RecordCondition
    readonly version: number
    readonly hash: number
}

export function readInspectedRecord(bc: bare.ByteCursor): InspectedRecord {
    return {
        name: readStateName(bc),
        condition: readRecordCondition(bc),
        version: bare.readUintSafe(bc),
        hash: bare.readUintSafe(bc),
    }
}

export function writeInspectedRecord(bc: bare.ByteCursor, x: InspectedRecord): void {
    writeStateName(bc, x.name)
    writeRecordCondition(bc, x.condition)
    bare.writeUintSafe(bc, x.version)
    bare.writeUintSafe(bc, x.hash)
}

export type InspectedRecords = readonly InspectedRecord[]

export function readInspectedRecords(bc: bare.ByteCursor): InspectedRecords {
    const len = bare.readLength(bc, bounds.InspectedRecords)
    if (len === 0) {
        return []
    }
    const result = [readInspectedRecord(bc)]
    for (let i = 1; i < len; i++) {
        result[i] = readInspectedRecord(bc)
    }
    return result
}

export function writeInspectedRecords(bc: bare.ByteCursor, x: InspectedRecords): void {
    bare.writeLength(bc, x.length, bounds.InspectedRecords)
    for (let i = 0; i < x.length; i++) {
        writeInspectedRecord(bc, x[i]!)
    }
}

function read13(bc: bare.ByteCursor): InspectedRecords | null {
    return bare.readBool(bc) ? readInspectedRecords(bc) : null
}

function write13(bc: bare.ByteCursor, x: InspectedRecords | null): void {
    bare.writeBool(bc, x != null)
    if (x != null) {
        writeInspectedRecords(bc, x)
    }
}

function read14(bc: bare.ByteCursor): StateName | null {
    return bare.readBool(bc) ? readStateName(bc) : null
}

function write14(bc: bare.ByteCursor, x: StateName | null): void {
    bare.writeBool(bc, x != null)
    if (x != null) {
        writeStateName(bc, x)
    }
}

/**
 * No `records`: the range has the sender's sum. `next`: the first name of the range that was not read.
 */
export type Inspected = {
    readonly epoch: Epoch
    readonly serves: boolean
    readonly hasLoss: boolean
    readonly records: InspectedRecords | null
    readonly next: StateName | null
    readonly executed: ExecutedSet | null
}

export function readInspected(bc: bare.ByteCursor): Inspected {
    return {
        epoch: readEpoch(bc),
        serves: bare.readBool(bc),
        hasLoss: bare.readBool(bc),
        records: read13(bc),
        next: read14(bc),
        executed: read11(bc),
    }
}

export function writeInspected(bc: bare.ByteCursor, x: Inspected): void {
    writeEpoch(bc, x.epoch)
    bare.writeBool(bc, x.serves)
    bare.writeBool(bc, x.hasLoss)
    write13(bc, x.records)
    write14(bc, x.next)
    write11(bc, x.executed)
}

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

export type ReportsOk = {
    readonly members: MemberReports
}

export function readReportsOk(bc: bare.ByteCursor): ReportsOk {
    return {
        members: readMemberReports(bc),
    }
}

export function writeReportsOk(bc: bare.ByteCursor, x: ReportsOk): void {
    writeMemberReports(bc, x.members)
}

export type StoreFullOk = {
    readonly isFull: boolean
}

export function readStoreFullOk(bc: bare.ByteCursor): StoreFullOk {
    return {
        isFull: bare.readBool(bc),
    }
}

export function writeStoreFullOk(bc: bare.ByteCursor, x: StoreFullOk): void {
    bare.writeBool(bc, x.isFull)
}

export type EndDigestOk = {
    readonly digest: Hex16
}

export function readEndDigestOk(bc: bare.ByteCursor): EndDigestOk {
    return {
        digest: readHex16(bc),
    }
}

export function writeEndDigestOk(bc: bare.ByteCursor, x: EndDigestOk): void {
    writeHex16(bc, x.digest)
}

/**
 * `records`: the number of replicated records, if it is known.
 */
export type StateSummary = {
    readonly digest: Hex16
    readonly records: number | null
}

export function readStateSummary(bc: bare.ByteCursor): StateSummary {
    return {
        digest: readHex16(bc),
        records: read1(bc),
    }
}

export function writeStateSummary(bc: bare.ByteCursor, x: StateSummary): void {
    writeHex16(bc, x.digest)
    write1(bc, x.records)
}

/**
 * The last reply to SnapshotChanges in a transfer, with the source's state at that position.
 */
export type SnapshotEnd = {
    readonly changes: Changes
    readonly position: Text
    readonly executed: ExecutedSet | null
    readonly summary: StateSummary
}

export function readSnapshotEnd(bc: bare.ByteCursor): SnapshotEnd {
    return {
        changes: readChanges(bc),
        position: readText(bc),
        executed: read11(bc),
        summary: readStateSummary(bc),
    }
}

export function writeSnapshotEnd(bc: bare.ByteCursor, x: SnapshotEnd): void {
    writeChanges(bc, x.changes)
    writeText(bc, x.position)
    write11(bc, x.executed)
    writeStateSummary(bc, x.summary)
}

export type Texts = readonly Text[]

export function readTexts(bc: bare.ByteCursor): Texts {
    const len = bare.readLength(bc, bounds.Texts)
    if (len === 0) {
        return []
    }
    const result = [readText(bc)]
    for (let i = 1; i < len; i++) {
        result[i] = readText(bc)
    }
    return result
}

export function writeTexts(bc: bare.ByteCursor, x: Texts): void {
    bare.writeLength(bc, x.length, bounds.Texts)
    for (let i = 0; i < x.length; i++) {
        writeText(bc, x[i]!)
    }
}

/**
 * RESTORED: the store has the keys of a backup, and no replica yet.
 */
export type CandidateState = "empty" | "restored" | "member" | "removed"

export function readCandidateState(bc: bare.ByteCursor): CandidateState {
    const offset = bc.offset
    const tag = bare.readU8(bc)
    switch (tag) {
        case 0:
            return "empty"
        case 1:
            return "restored"
        case 2:
            return "member"
        case 3:
            return "removed"
        default: {
            bc.offset = offset
            throw new bare.BareError(offset, "invalid tag")
        }
    }
}

export function writeCandidateState(bc: bare.ByteCursor, x: CandidateState): void {
    switch (x) {
        case "empty": {
            bare.writeU8(bc, 0)
            break
        }
        case "restored": {
            bare.writeU8(bc, 1)
            break
        }
        case "member": {
            bare.writeU8(bc, 2)
            break
        }
        case "removed": {
            bare.writeU8(bc, 3)
            break
        }
    }
}

export type CandidateMember = {
    readonly name: Text
    readonly votes: boolean
}

export function readCandidateMember(bc: bare.ByteCursor): CandidateMember {
    return {
        name: readText(bc),
        votes: bare.readBool(bc),
    }
}

export function writeCandidateMember(bc: bare.ByteCursor, x: CandidateMember): void {
    writeText(bc, x.name)
    bare.writeBool(bc, x.votes)
}

export type CandidateMembers = readonly CandidateMember[]

export function readCandidateMembers(bc: bare.ByteCursor): CandidateMembers {
    const len = bare.readLength(bc, bounds.CandidateMembers)
    if (len === 0) {
        return []
    }
    const result = [readCandidateMember(bc)]
    for (let i = 1; i < len; i++) {
        result[i] = readCandidateMember(bc)
    }
    return result
}

export function writeCandidateMembers(bc: bare.ByteCursor, x: CandidateMembers): void {
    bare.writeLength(bc, x.length, bounds.CandidateMembers)
    for (let i = 0; i < x.length; i++) {
        writeCandidateMember(bc, x[i]!)
    }
}

export type Senders = readonly number[]

export function readSenders(bc: bare.ByteCursor): Senders {
    const len = bare.readLength(bc, bounds.Senders)
    if (len === 0) {
        return []
    }
    const result = [bare.readUintSafe(bc)]
    for (let i = 1; i < len; i++) {
        result[i] = bare.readUintSafe(bc)
    }
    return result
}

export function writeSenders(bc: bare.ByteCursor, x: Senders): void {
    bare.writeLength(bc, x.length, bounds.Senders)
    for (let i = 0; i < x.length; i++) {
        bare.writeUintSafe(bc, x[i]!)
    }
}

/**
 * A cluster whose members send requests for replica `id` to a store that has no identity.
 */
export type Addressed = {
    readonly clusterId: MaybeHex16
    readonly id: number
    readonly senders: Senders
    readonly agoMs: number
}

export function readAddressed(bc: bare.ByteCursor): Addressed {
    return {
        clusterId: readMaybeHex16(bc),
        id: bare.readUintSafe(bc),
        senders: readSenders(bc),
        agoMs: bare.readUintSafe(bc),
    }
}

export function writeAddressed(bc: bare.ByteCursor, x: Addressed): void {
    writeMaybeHex16(bc, x.clusterId)
    bare.writeUintSafe(bc, x.id)
    writeSenders(bc, x.senders)
    bare.writeUintSafe(bc, x.agoMs)
}

function read15(bc: bare.ByteCursor): ReplicaId | null {
    return bare.readBool(bc) ? readReplicaId(bc) : null
}

function write15(bc: bare.ByteCursor, x: ReplicaId | null): void {
    bare.writeBool(bc, x != null)
    if (x != null) {
        writeReplicaId(bc, x)
    }
}

function read16(bc: bare.ByteCursor): Addressed | null {
    return bare.readBool(bc) ? readAddressed(bc) : null
}

function write16(bc: bare.ByteCursor, x: Addressed | null): void {
    bare.writeBool(bc, x != null)
    if (x != null) {
        writeAddressed(bc, x)
    }
}

/**
 * `format`: the newest cluster format of the receiver's build.
 */
export type CandidateOk = {
    readonly name: Text
    readonly cluster: Text
    readonly apiUrl: Text
    readonly state: CandidateState
    readonly clusterId: Hex16 | null
    readonly id: ReplicaId | null
    readonly incarnation: MaybeHex16
    readonly format: number
    readonly hasWorker: boolean
    readonly forming: boolean
    readonly purgesTombstones: boolean
    readonly members: CandidateMembers
    readonly addressed: Addressed | null
    readonly problems: Texts
}

export function readCandidateOk(bc: bare.ByteCursor): CandidateOk {
    return {
        name: readText(bc),
        cluster: readText(bc),
        apiUrl: readText(bc),
        state: readCandidateState(bc),
        clusterId: read6(bc),
        id: read15(bc),
        incarnation: readMaybeHex16(bc),
        format: bare.readUintSafe(bc),
        hasWorker: bare.readBool(bc),
        forming: bare.readBool(bc),
        purgesTombstones: bare.readBool(bc),
        members: readCandidateMembers(bc),
        addressed: read16(bc),
        problems: readTexts(bc),
    }
}

export function writeCandidateOk(bc: bare.ByteCursor, x: CandidateOk): void {
    writeText(bc, x.name)
    writeText(bc, x.cluster)
    writeText(bc, x.apiUrl)
    writeCandidateState(bc, x.state)
    write6(bc, x.clusterId)
    write15(bc, x.id)
    writeMaybeHex16(bc, x.incarnation)
    bare.writeUintSafe(bc, x.format)
    bare.writeBool(bc, x.hasWorker)
    bare.writeBool(bc, x.forming)
    bare.writeBool(bc, x.purgesTombstones)
    writeCandidateMembers(bc, x.members)
    write16(bc, x.addressed)
    writeTexts(bc, x.problems)
}

function read17(bc: bare.ByteCursor): boolean | null {
    return bare.readBool(bc) ? bare.readBool(bc) : null
}

function write17(bc: bare.ByteCursor, x: boolean | null): void {
    bare.writeBool(bc, x != null)
    if (x != null) {
        bare.writeBool(bc, x)
    }
}

/**
 * The fields of the response to POST /v1/cluster/init. No `clusterId`: the check passed, and there is no cluster yet.
 */
export type InitOk = {
    readonly clusterId: Hex16 | null
    readonly created: boolean
    readonly restoredFrom: Text | null
    readonly forming: boolean
    readonly purgesTombstones: boolean | null
    readonly outside: Texts
    readonly waitingFor: Texts
}

export function readInitOk(bc: bare.ByteCursor): InitOk {
    return {
        clusterId: read6(bc),
        created: bare.readBool(bc),
        restoredFrom: read10(bc),
        forming: bare.readBool(bc),
        purgesTombstones: read17(bc),
        outside: readTexts(bc),
        waitingFor: readTexts(bc),
    }
}

export function writeInitOk(bc: bare.ByteCursor, x: InitOk): void {
    write6(bc, x.clusterId)
    bare.writeBool(bc, x.created)
    write10(bc, x.restoredFrom)
    bare.writeBool(bc, x.forming)
    write17(bc, x.purgesTombstones)
    writeTexts(bc, x.outside)
    writeTexts(bc, x.waitingFor)
}

function read18(bc: bare.ByteCursor): Hex32 | null {
    return bare.readBool(bc) ? readHex32(bc) : null
}

function write18(bc: bare.ByteCursor, x: Hex32 | null): void {
    bare.writeBool(bc, x != null)
    if (x != null) {
        writeHex32(bc, x)
    }
}

/**
 * `preview` is the beginning of the value, and `sha256` the hash of all of it. An absent key has only a version.
 */
export type KeyCopyOk = {
    readonly version: number
    readonly preview: MaybeBytes
    readonly valueBytes: number | null
    readonly sha256: Hex32 | null
}

export function readKeyCopyOk(bc: bare.ByteCursor): KeyCopyOk {
    return {
        version: bare.readUintSafe(bc),
        preview: readMaybeBytes(bc),
        valueBytes: read1(bc),
        sha256: read18(bc),
    }
}

export function writeKeyCopyOk(bc: bare.ByteCursor, x: KeyCopyOk): void {
    bare.writeUintSafe(bc, x.version)
    writeMaybeBytes(bc, x.preview)
    write1(bc, x.valueBytes)
    write18(bc, x.sha256)
}

/**
 * JSON in UTF-8, bounded only by the size of a reply.
 */
export type Json = scalars.Json

export const readJson = scalars.readJson

export const writeJson = scalars.writeJson

/**
 * A document that the sender of the query passes on to its own client.
 */
export type Document = {
    readonly json: Json
}

export function readDocument(bc: bare.ByteCursor): Document {
    return {
        json: readJson(bc),
    }
}

export function writeDocument(bc: bare.ByteCursor, x: Document): void {
    writeJson(bc, x.json)
}

export type Reply =
    | { readonly tag: "PreAcceptOk"; readonly val: PreAcceptOk }
    | { readonly tag: "AcceptOk"; readonly val: AcceptOk }
    | { readonly tag: "RecoverOk"; readonly val: RecoverOk }
    | { readonly tag: "ValidateOk"; readonly val: ValidateOk }
    | { readonly tag: "Committed"; readonly val: Committed }
    | { readonly tag: "SettledInstance"; readonly val: SettledInstance }
    | { readonly tag: "Nack"; readonly val: Nack }
    | { readonly tag: "Done"; readonly val: Done }
    | { readonly tag: "StaleEpoch"; readonly val: StaleEpoch }
    | { readonly tag: "Frozen"; readonly val: Frozen }
    | { readonly tag: "NotVoting"; readonly val: NotVoting }
    | { readonly tag: "ReadIndexOk"; readonly val: ReadIndexOk }
    | { readonly tag: "SyncOk"; readonly val: SyncOk }
    | { readonly tag: "Instances"; readonly val: Instances }
    | { readonly tag: "KvValue"; readonly val: KvValue }
    | { readonly tag: "HealthOk"; readonly val: HealthOk }
    | { readonly tag: "CoordinatorReply"; readonly val: CoordinatorReply }
    | { readonly tag: "Config"; readonly val: Config }
    | { readonly tag: "FreezeOk"; readonly val: FreezeOk }
    | { readonly tag: "ClosePromise"; readonly val: ClosePromise }
    | { readonly tag: "CloseAccepted"; readonly val: CloseAccepted }
    | { readonly tag: "CloseNack"; readonly val: CloseNack }
    | { readonly tag: "SnapshotRecords"; readonly val: SnapshotRecords }
    | { readonly tag: "SnapshotChangesOk"; readonly val: SnapshotChangesOk }
    | { readonly tag: "Refused"; readonly val: Refused }
    | { readonly tag: "LeasedKvValue"; readonly val: LeasedKvValue }
    | { readonly tag: "NotedKvValue"; readonly val: NotedKvValue }
    | { readonly tag: "PayloadMissing"; readonly val: PayloadMissing }
    | { readonly tag: "Inspected"; readonly val: Inspected }
    | { readonly tag: "ReportsOk"; readonly val: ReportsOk }
    | { readonly tag: "StoreFullOk"; readonly val: StoreFullOk }
    | { readonly tag: "EndDigestOk"; readonly val: EndDigestOk }
    | { readonly tag: "SnapshotEnd"; readonly val: SnapshotEnd }
    | { readonly tag: "CandidateOk"; readonly val: CandidateOk }
    | { readonly tag: "InitOk"; readonly val: InitOk }
    | { readonly tag: "KeyCopyOk"; readonly val: KeyCopyOk }
    | { readonly tag: "Document"; readonly val: Document }

export function readReply(bc: bare.ByteCursor): Reply {
    const offset = bc.offset
    const tag = bare.readU8(bc)
    switch (tag) {
        case 0:
            return { tag: "PreAcceptOk", val: readPreAcceptOk(bc) }
        case 1:
            return { tag: "AcceptOk", val: readAcceptOk(bc) }
        case 2:
            return { tag: "RecoverOk", val: readRecoverOk(bc) }
        case 3:
            return { tag: "ValidateOk", val: readValidateOk(bc) }
        case 4:
            return { tag: "Committed", val: readCommitted(bc) }
        case 5:
            return { tag: "SettledInstance", val: readSettledInstance(bc) }
        case 6:
            return { tag: "Nack", val: readNack(bc) }
        case 7:
            return { tag: "Done", val: null }
        case 8:
            return { tag: "StaleEpoch", val: readStaleEpoch(bc) }
        case 9:
            return { tag: "Frozen", val: readFrozen(bc) }
        case 10:
            return { tag: "NotVoting", val: readNotVoting(bc) }
        case 11:
            return { tag: "ReadIndexOk", val: readReadIndexOk(bc) }
        case 12:
            return { tag: "SyncOk", val: readSyncOk(bc) }
        case 13:
            return { tag: "Instances", val: readInstances(bc) }
        case 14:
            return { tag: "KvValue", val: readKvValue(bc) }
        case 15:
            return { tag: "HealthOk", val: readHealthOk(bc) }
        case 16:
            return { tag: "CoordinatorReply", val: readCoordinatorReply(bc) }
        case 17:
            return { tag: "Config", val: readConfig(bc) }
        case 18:
            return { tag: "FreezeOk", val: readFreezeOk(bc) }
        case 19:
            return { tag: "ClosePromise", val: readClosePromise(bc) }
        case 20:
            return { tag: "CloseAccepted", val: null }
        case 21:
            return { tag: "CloseNack", val: readCloseNack(bc) }
        case 22:
            return { tag: "SnapshotRecords", val: readSnapshotRecords(bc) }
        case 23:
            return { tag: "SnapshotChangesOk", val: readSnapshotChangesOk(bc) }
        case 24:
            return { tag: "Refused", val: readRefused(bc) }
        case 25:
            return { tag: "LeasedKvValue", val: readLeasedKvValue(bc) }
        case 26:
            return { tag: "NotedKvValue", val: readNotedKvValue(bc) }
        case 27:
            return { tag: "PayloadMissing", val: null }
        case 28:
            return { tag: "Inspected", val: readInspected(bc) }
        case 29:
            return { tag: "ReportsOk", val: readReportsOk(bc) }
        case 30:
            return { tag: "StoreFullOk", val: readStoreFullOk(bc) }
        case 31:
            return { tag: "EndDigestOk", val: readEndDigestOk(bc) }
        case 32:
            return { tag: "SnapshotEnd", val: readSnapshotEnd(bc) }
        case 33:
            return { tag: "CandidateOk", val: readCandidateOk(bc) }
        case 34:
            return { tag: "InitOk", val: readInitOk(bc) }
        case 35:
            return { tag: "KeyCopyOk", val: readKeyCopyOk(bc) }
        case 36:
            return { tag: "Document", val: readDocument(bc) }
        default: {
            bc.offset = offset
            throw new bare.BareError(offset, "invalid tag")
        }
    }
}

export function writeReply(bc: bare.ByteCursor, x: Reply): void {
    switch (x.tag) {
        case "PreAcceptOk": {
            bare.writeU8(bc, 0)
            writePreAcceptOk(bc, x.val)
            break
        }
        case "AcceptOk": {
            bare.writeU8(bc, 1)
            writeAcceptOk(bc, x.val)
            break
        }
        case "RecoverOk": {
            bare.writeU8(bc, 2)
            writeRecoverOk(bc, x.val)
            break
        }
        case "ValidateOk": {
            bare.writeU8(bc, 3)
            writeValidateOk(bc, x.val)
            break
        }
        case "Committed": {
            bare.writeU8(bc, 4)
            writeCommitted(bc, x.val)
            break
        }
        case "SettledInstance": {
            bare.writeU8(bc, 5)
            writeSettledInstance(bc, x.val)
            break
        }
        case "Nack": {
            bare.writeU8(bc, 6)
            writeNack(bc, x.val)
            break
        }
        case "Done": {
            bare.writeU8(bc, 7)
            break
        }
        case "StaleEpoch": {
            bare.writeU8(bc, 8)
            writeStaleEpoch(bc, x.val)
            break
        }
        case "Frozen": {
            bare.writeU8(bc, 9)
            writeFrozen(bc, x.val)
            break
        }
        case "NotVoting": {
            bare.writeU8(bc, 10)
            writeNotVoting(bc, x.val)
            break
        }
        case "ReadIndexOk": {
            bare.writeU8(bc, 11)
            writeReadIndexOk(bc, x.val)
            break
        }
        case "SyncOk": {
            bare.writeU8(bc, 12)
            writeSyncOk(bc, x.val)
            break
        }
        case "Instances": {
            bare.writeU8(bc, 13)
            writeInstances(bc, x.val)
            break
        }
        case "KvValue": {
            bare.writeU8(bc, 14)
            writeKvValue(bc, x.val)
            break
        }
        case "HealthOk": {
            bare.writeU8(bc, 15)
            writeHealthOk(bc, x.val)
            break
        }
        case "CoordinatorReply": {
            bare.writeU8(bc, 16)
            writeCoordinatorReply(bc, x.val)
            break
        }
        case "Config": {
            bare.writeU8(bc, 17)
            writeConfig(bc, x.val)
            break
        }
        case "FreezeOk": {
            bare.writeU8(bc, 18)
            writeFreezeOk(bc, x.val)
            break
        }
        case "ClosePromise": {
            bare.writeU8(bc, 19)
            writeClosePromise(bc, x.val)
            break
        }
        case "CloseAccepted": {
            bare.writeU8(bc, 20)
            break
        }
        case "CloseNack": {
            bare.writeU8(bc, 21)
            writeCloseNack(bc, x.val)
            break
        }
        case "SnapshotRecords": {
            bare.writeU8(bc, 22)
            writeSnapshotRecords(bc, x.val)
            break
        }
        case "SnapshotChangesOk": {
            bare.writeU8(bc, 23)
            writeSnapshotChangesOk(bc, x.val)
            break
        }
        case "Refused": {
            bare.writeU8(bc, 24)
            writeRefused(bc, x.val)
            break
        }
        case "LeasedKvValue": {
            bare.writeU8(bc, 25)
            writeLeasedKvValue(bc, x.val)
            break
        }
        case "NotedKvValue": {
            bare.writeU8(bc, 26)
            writeNotedKvValue(bc, x.val)
            break
        }
        case "PayloadMissing": {
            bare.writeU8(bc, 27)
            break
        }
        case "Inspected": {
            bare.writeU8(bc, 28)
            writeInspected(bc, x.val)
            break
        }
        case "ReportsOk": {
            bare.writeU8(bc, 29)
            writeReportsOk(bc, x.val)
            break
        }
        case "StoreFullOk": {
            bare.writeU8(bc, 30)
            writeStoreFullOk(bc, x.val)
            break
        }
        case "EndDigestOk": {
            bare.writeU8(bc, 31)
            writeEndDigestOk(bc, x.val)
            break
        }
        case "SnapshotEnd": {
            bare.writeU8(bc, 32)
            writeSnapshotEnd(bc, x.val)
            break
        }
        case "CandidateOk": {
            bare.writeU8(bc, 33)
            writeCandidateOk(bc, x.val)
            break
        }
        case "InitOk": {
            bare.writeU8(bc, 34)
            writeInitOk(bc, x.val)
            break
        }
        case "KeyCopyOk": {
            bare.writeU8(bc, 35)
            writeKeyCopyOk(bc, x.val)
            break
        }
        case "Document": {
            bare.writeU8(bc, 36)
            writeDocument(bc, x.val)
            break
        }
    }
}

/**
 * Who speaks. from is 0 and clusterId none for a replica without identity; to is 0 when the sender does not know.
 * counter: the sender's durable transaction counter.
 */
export type RequestHeader = {
    readonly clusterId: MaybeHex16
    readonly from: MaybeReplicaId
    readonly to: MaybeReplicaId
    readonly incarnation: MaybeHex16
    readonly epoch: MaybeEpoch
    readonly counter: number
}

export function readRequestHeader(bc: bare.ByteCursor): RequestHeader {
    return {
        clusterId: readMaybeHex16(bc),
        from: readMaybeReplicaId(bc),
        to: readMaybeReplicaId(bc),
        incarnation: readMaybeHex16(bc),
        epoch: readMaybeEpoch(bc),
        counter: bare.readUintSafe(bc),
    }
}

export function writeRequestHeader(bc: bare.ByteCursor, x: RequestHeader): void {
    writeMaybeHex16(bc, x.clusterId)
    writeMaybeReplicaId(bc, x.from)
    writeMaybeReplicaId(bc, x.to)
    writeMaybeHex16(bc, x.incarnation)
    writeMaybeEpoch(bc, x.epoch)
    bare.writeUintSafe(bc, x.counter)
}

export type ReplyHeader = {
    readonly from: MaybeReplicaId
    readonly incarnation: MaybeHex16
    readonly epoch: MaybeEpoch
    readonly status: ReplicaStatus
    readonly counter: number
}

export function readReplyHeader(bc: bare.ByteCursor): ReplyHeader {
    return {
        from: readMaybeReplicaId(bc),
        incarnation: readMaybeHex16(bc),
        epoch: readMaybeEpoch(bc),
        status: readReplicaStatus(bc),
        counter: bare.readUintSafe(bc),
    }
}

export function writeReplyHeader(bc: bare.ByteCursor, x: ReplyHeader): void {
    writeMaybeReplicaId(bc, x.from)
    writeMaybeHex16(bc, x.incarnation)
    writeMaybeEpoch(bc, x.epoch)
    writeReplicaStatus(bc, x.status)
    bare.writeUintSafe(bc, x.counter)
}

export type Requests = readonly Request[]

export function readRequests(bc: bare.ByteCursor): Requests {
    const len = bare.readLength(bc, bounds.Requests)
    if (len === 0) {
        return []
    }
    const result = [readRequest(bc)]
    for (let i = 1; i < len; i++) {
        result[i] = readRequest(bc)
    }
    return result
}

export function writeRequests(bc: bare.ByteCursor, x: Requests): void {
    bare.writeLength(bc, x.length, bounds.Requests)
    for (let i = 0; i < x.length; i++) {
        writeRequest(bc, x[i]!)
    }
}

export type Replies = readonly Reply[]

export function readReplies(bc: bare.ByteCursor): Replies {
    const len = bare.readLength(bc, bounds.Replies)
    if (len === 0) {
        return []
    }
    const result = [readReply(bc)]
    for (let i = 1; i < len; i++) {
        result[i] = readReply(bc)
    }
    return result
}

export function writeReplies(bc: bare.ByteCursor, x: Replies): void {
    bare.writeLength(bc, x.length, bounds.Replies)
    for (let i = 0; i < x.length; i++) {
        writeReply(bc, x[i]!)
    }
}

export type RequestEnvelope = {
    readonly header: RequestHeader
    readonly requests: Requests
}

export function readRequestEnvelope(bc: bare.ByteCursor): RequestEnvelope {
    return {
        header: readRequestHeader(bc),
        requests: readRequests(bc),
    }
}

export function writeRequestEnvelope(bc: bare.ByteCursor, x: RequestEnvelope): void {
    writeRequestHeader(bc, x.header)
    writeRequests(bc, x.requests)
}

/**
 * One reply to each request, in the same order.
 */
export type ReplyEnvelope = {
    readonly header: ReplyHeader
    readonly replies: Replies
}

export function readReplyEnvelope(bc: bare.ByteCursor): ReplyEnvelope {
    return {
        header: readReplyHeader(bc),
        replies: readReplies(bc),
    }
}

export function writeReplyEnvelope(bc: bare.ByteCursor, x: ReplyEnvelope): void {
    writeReplyHeader(bc, x.header)
    writeReplies(bc, x.replies)
}
