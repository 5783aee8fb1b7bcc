-- Commits one batch of optimistic transactions (../README.md). A resent batch gets its stored reply. Otherwise each transaction in turn
-- has its tags validated, yields to another process's claim, and is applied. The digest, the counter and the reply are stored last.
--
-- scripts.ts prepends `call`, `openNames`, the constants in upper case, and all key names that do not come from KEYS.
--
-- KEYS: the outcomes of this process, and the counter. Redis refuses the whole call unless its user may write keys with both prefixes.
-- ARGV: one flat list, built by pack.ts and encoded by values.ts. Six values describe the batch. Then each transaction has a header of 21
-- values, followed by its lists. The header has the ends of the 15 lists, the flags `writes` and `claims`, and the digest delta in 4 parts.
-- Returns "COUNTER|FAILED;FAILED;..": for each transaction the positions of its failed checks with commas between them, or nothing if it
-- was applied. The position after its last check means that it yielded to a claim.
--
-- Redis runs this whole file for each batch. A table or a closure costs about 1,000 instructions, a conversion between a number and a
-- string up to 3,500, and a command 4,000 or more. So the lists are ranges of one table, and the functions capture no locals.
local outcomes, counterKey = KEYS[1], KEYS[2]
local batch = { cmsgpack.unpack(ARGV[1]) }
for i = 2, #ARGV, 2 do
  local at, part = tonumber(ARGV[i]), ARGV[i + 1]
  if at then
    batch[at] = batch[at] == '' and part or batch[at] .. part
  else
    local size, more = #batch, { cmsgpack.unpack(part) }
    for j = 1, #more do batch[size + j] = more[j] end
  end
end
local number, place, wasSent, canWrite, changesState, transactions = unpack(batch, 1, 6)

if canWrite then
  local known = call('HGET', outcomes, place)
  if known then
    local knownNumber = string.match(known, '%d+')
    if knownNumber == number and wasSent then return string.sub(known, #number + 2) end
    if tonumber(knownNumber) >= tonumber(number) then return redis.error_reply('FORGOTTEN batch ' .. number) end
  end
end

-- Calls the command with a range of the list, several times if needed: the size of Lua's stack limits the arguments of one call. Returns
-- the sum of the replies. Here and below, `to` is exclusive.
local function callMany(command, key, list, from, to)
  local sum = 0
  for first = from, to - 1, 4000 do
    local last = first + 4000 < to and first + 3999 or to - 1
    sum = sum + (key and redis.call(command, key, unpack(list, first, last)) or redis.call(command, unpack(list, first, last)))
  end
  return sum
end
-- Writes records; the range has names and bytes in alternation. If MSET fails, SET does the same: a Redis user that was set up for an
-- older build may only SET. After any other error, SET fails as well and ends the script.
local function putMany(list, from, to)
  for first = from, to - 1, 4000 do
    local last = first + 4000 < to and first + 3999 or to - 1
    if redis.pcall('MSET', unpack(list, first, last)).err then
      for i = first, last, 2 do redis.call('SET', list[i], list[i + 1]) end
    end
  end
end
-- The positions of the checks that fail, counted from 0; nil if none fails. The names begin at `names`, in the groups of `CheckGroups` in
-- pack.ts, and those before `from` are skipped. The tags begin at `tags`. An empty tag means absent.
local function failedChecks(list, names, from, indexes, absent, tags)
  local call, toTag, failed = redis.call, tags - names, nil
  for i = from, indexes - 1 do
    if call('GETRANGE', list[i], '0', '11') ~= list[i + toTag] then
      failed = failed or {}
      failed[#failed + 1] = i - names
    end
  end
  for first = indexes, absent - 1, 4000 do
    local sub, records = string.sub, call('MGET', unpack(list, first, math.min(first + 3999, absent - 1)))
    for j = 1, #records do
      local i = first + j - 1
      if sub(records[j] or '', 1, 12) ~= list[i + toTag] then
        failed = failed or {}
        failed[#failed + 1] = i - names
      end
    end
  end
  -- Usually none of these exists, and one EXISTS shows that without reading any record. It is refused for a Redis user that was set up
  -- for an older build.
  for first = absent, tags - 1, 4000 do
    local last = first + 4000 < tags and first + 3999 or tags - 1
    if redis.pcall('EXISTS', unpack(list, first, last)) ~= 0 then
      for i = first, last do
        if call('GETRANGE', list[i], '0', '11') ~= '' then
          failed = failed or {}
          failed[#failed + 1] = i - names
        end
      end
    end
  end
  return failed
end

local found = changesState and call('MGET', earlyClaimKey, claimKey, lateClaimKey, digestKey, keptKey)
  or call('MGET', earlyClaimKey, claimKey, lateClaimKey)
-- The record that a process has claimed after it lost several races: "PROCESS\nRECORD". Once there are leaves, `earlyClaimKey` has a set,
-- which counts as absent here. From format 9, `claimKey` has FENCE.
local earlyClaim, digest, kept = found[1], found[4], found[5]
local claim = earlyClaim or found[2]
if claim == FENCE then claim, claimKey = found[3], lateClaimKey end
local claimed, isOurs
if claim then
  local line = string.find(claim, '\n', 1, true)
  claimed, isOurs = string.sub(claim, line + 1), string.sub(claim, 1, line - 1) == outcomes
end

-- Number and bytes of the changes that are kept, and the id of the newest; nil until this batch appends one.
local keptCount, keptBytes, lastId
-- What the batch adds to the digest, in four parts of 32 bits, the highest first.
local sumA, sumB, sumC, sumD = 0, 0, 0, 0
local failures, anyFailed, applied = '', false, false
local at = 7
for transaction = 1, transactions do
  -- Where each list begins, which is also where the one before it ends.
  local compared, indexes, absent, tags, puts, drops, openAdds, openDrops, openRanges, stateAdds, stateDrops, tombstoneAdds,
    tombstoneDrops, appends, following, writes, claims, a, b, c, d = unpack(batch, at, at + 20)
  local names = at + 21
  at = following

  local failed = failedChecks(batch, names, anyFailed and names or compared, indexes, absent, tags)
  local lostName = failed and batch[names + failed[1]]
  if not failed and claimed and not isOurs then
    for i = puts, openAdds - 1 do
      local isName = i >= drops or (i - puts) % 2 == 0
      if isName and batch[i] == claimed then failed = { tags - names } end
    end
  end
  if claims then
    -- `pcall`, because this may fail when memory is short. A claim is only a hint.
    if lostName and not claim then
      for _, key in ipairs({ earlyClaimKey, claimKey }) do
        claim = redis.pcall('SET', key, outcomes .. '\n' .. lostName, 'PX', CLAIM_MS, 'NX')
        if claim then break end
      end
    end
    if not failed and isOurs then
      call('DEL', earlyClaim and earlyClaimKey or claimKey)
      claim, claimed = nil, nil
    end
  end

  if transaction > 1 then failures = failures .. ';' end
  if failed then
    failures, anyFailed = failures .. table.concat(failed, ','), true
  elseif writes then
    applied = true
    putMany(batch, puts, drops)
    if drops < openAdds then callMany('DEL', nil, batch, drops, openAdds) end
    if openAdds < openDrops then callMany('ZADD', openKey, batch, openAdds, openDrops) end
    if openDrops < openRanges then callMany('ZREM', openKey, batch, openDrops, openRanges) end
    for i = openRanges, stateAdds - 1, 2 do call('ZREMRANGEBYLEX', openKey, batch[i], batch[i + 1]) end
    if stateAdds < stateDrops then callMany('ZADD', stateKey, batch, stateAdds, stateDrops) end
    -- Between the adds and the drops, since both have the names that live keys would have.
    if tombstoneAdds < appends then openNames().moveTombstones(batch, tombstoneAdds, tombstoneDrops, appends) end
    if stateDrops < tombstoneAdds and callMany('ZREM', stateKey, batch, stateDrops, tombstoneAdds) < tombstoneAdds - stateDrops then
      openNames().dropFromLeaves(batch, stateDrops, tombstoneAdds)
    end
    for i = appends, following - 1 do
      -- Either can be negative if `keptKey` was deleted while the stream had changes.
      if not keptCount then keptCount, keptBytes = string.match(kept or '0 0', '(%S+) (%S+)') end
      keptCount, keptBytes = keptCount + 1, keptBytes + #batch[i]
      -- The oldest changes are deleted while there are too many or too many bytes. The XADD does that, because a Redis user that was set
      -- up for an older build may use no other command for it.
      local lastDeleted
      while keptCount > CHANGES_MAX or keptBytes > CHANGES_BYTES_MAX do
        local oldest = call('XRANGE', changesKey, lastDeleted and '(' .. lastDeleted or '-', '+', 'COUNT', '8')
        if #oldest == 0 then
          keptCount, keptBytes = 1, #batch[i]
          break
        end
        for j = 1, #oldest do keptCount, keptBytes = keptCount - 1, keptBytes - #oldest[j][2][2] end
        lastDeleted = oldest[#oldest][1]
      end
      -- The positions are 0-1, 0-2 and so on without gaps, so that a reader notices what was deleted.
      if lastDeleted then
        lastId = call('XADD', changesKey, 'MINID', '=', string.format('0-%.0f', string.sub(lastDeleted, 3) + 1), '0-*', 'c', batch[i])
      else
        lastId = call('XADD', changesKey, '0-*', 'c', batch[i])
      end
    end
    sumA, sumB, sumC, sumD = sumA + a, sumB + b, sumC + c, sumD + d
  end
end

if sumA + sumB + sumC + sumD > 0 then
  local a, b, c, d = 0, 0, 0, 0
  if digest then a, b, c, d = struct.unpack('>I4I4I4I4', digest) end
  d = d + sumD
  c = c + sumC + (d - d % 2 ^ 32) / 2 ^ 32
  b = b + sumB + (c - c % 2 ^ 32) / 2 ^ 32
  a = a + sumA + (b - b % 2 ^ 32) / 2 ^ 32
  digest = struct.pack('>I4I4I4I4', a % 2 ^ 32, b % 2 ^ 32, c % 2 ^ 32, d % 2 ^ 32)
else
  digest = nil
end
-- '%d' is much faster than '%.0f', but has only 32 bits on some platforms.
kept = keptCount and string.format(keptBytes < 2 ^ 31 and '%d %d' or '%.0f %.0f', keptCount, keptBytes)
if kept then
  putMany({ keptKey, kept, lastChangeKey, lastId, digestKey, digest }, 1, digest and 7 or 5)
elseif digest then
  call('SET', digestKey, digest)
end

local counter = applied and call('INCR', counterKey)
counter = counter and string.format(counter < 2 ^ 31 and '%d' or '%.0f', counter) or call('GET', counterKey) or '0'
local reply = counter .. '|' .. failures
if canWrite and (call('HSET', outcomes, place, number .. ':' .. reply) == 1 or place == '0') then call('EXPIRE', outcomes, REMEMBERED_S) end
return reply
