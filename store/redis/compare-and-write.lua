-- Commits one batch of optimistic transactions (../README.md). A resent batch gets its stored
-- reply. Otherwise each group of independent transactions (groups.ts) takes four steps, with the
-- same effect as if they ran in turn. The counter and the reply are stored last.
--
-- scripts.ts prepends `call`, `findLost`, `openNames`, the constants in upper case, and all key
-- names that do not come from KEYS.
--
-- KEYS: the outcomes of this process, and the counter. Redis refuses the whole call unless its user
-- may write keys with both prefixes.
-- ARGV: one flat list, built by pack.ts and encoded by values.ts. The batch comes first, and its
-- groups follow. Each part begins with a header, which has the position after each of its lists:
--   the batch       7 values; the records that its commands found absent, for `findLost`.
--   a group         7 values; the names of its small, large and absent records; tags; puts. Its
--                   transactions follow.
--   a transaction   7 values; adds to the open set and to the state index; removals; appends; the
--                   digest delta in 4 parts, unless it is 0.
--   its removals    6 values; drops of records, open members and open ranges; adds and drops of
--                   tombstones; drops from the state index. Most transactions have none, and then
--                   no header for them either.
-- Returns "COUNTER|FAILED;FAILED;..": for each transaction the positions of its failed checks with
-- commas between them, or nothing if it was applied. The position after its last check means that
-- it yielded to a claim. "|LOST,LOST,.." follows if `findLost` has found any.
--
-- Redis runs this whole file for each batch. A table or a closure costs about 1,000 instructions, a
-- conversion between a number and a string up to 3,500, and a command 4,000 or more. So the lists
-- are ranges of one table, and the functions capture no locals.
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
local number, place, wasSent, canWrite, changesState, keptBytesMax = unpack(batch, 1, 6)

if canWrite then
  local known = call('HGET', outcomes, place)
  if known then
    local knownNumber = string.match(known, '%d+')
    if knownNumber == number and wasSent then return string.sub(known, #number + 2) end
    if knownNumber - number >= 0 then return redis.error_reply('FORGOTTEN batch ' .. number) end
  end
end

-- Calls the command with a range of the list, several times if needed: the size of Lua's stack
-- limits the arguments of one call. Returns the sum of the replies. Here and below, `to` is
-- exclusive.
local function callMany(command, key, list, from, to)
  local sum = 0
  for first = from, to - 1, 4000 do
    local last = first + 4000 < to and first + 3999 or to - 1
    sum = sum + (key and redis.call(command, key, unpack(list, first, last))
      or redis.call(command, unpack(list, first, last)))
  end
  return sum
end
-- Writes records; the range has names and bytes in alternation.
local function putMany(list, from, to)
  for first = from, to - 1, 4000 do
    local last = first + 4000 < to and first + 3999 or to - 1
    redis.call('MSET', unpack(list, first, last))
  end
end
-- The set of the positions of a group's failed checks, counted from 0; nil if none fails. An empty
-- tag means absent. Its first small records may have been read already, and follow `lastUsed` in
-- `found`.
local function staleChecks(list, names, large, absent, tags, found, lastUsed)
  local call, sub, toTag, stale = redis.call, string.sub, tags - names, nil
  for i = names, absent - 1 do
    local tag
    if i < large then
      lastUsed = lastUsed + 1
      if found[lastUsed] == nil then
        found, lastUsed = call('MGET', unpack(list, i, math.min(i + 3999, large - 1))), 1
      end
      tag = sub(found[lastUsed] or '', 1, 12)
    else
      tag = call('GETRANGE', list[i], '0', '11')
    end
    if tag ~= list[i + toTag] then
      stale = stale or {}
      stale[i - names] = true
    end
  end
  -- Usually none of these exists, and one EXISTS shows that without reading any record.
  for first = absent, tags - 1, 4000 do
    local last = first + 4000 < tags and first + 3999 or tags - 1
    if call('EXISTS', unpack(list, first, last)) ~= 0 then
      for i = first, last do
        if call('GETRANGE', list[i], '0', '11') ~= '' then
          stale = stale or {}
          stale[i - names] = true
        end
      end
    end
  end
  return stale
end

-- This precedes the writes, which would hide a loss.
local at = batch[7]
local lost = at > 8 and findLost(batch, 8, at)
if lost then call('SET', lossKey, FIRST_MARK, 'NX') end

-- One MGET reads the claim, the totals that the batch changes, and the first small records of its
-- first group.
local lastSmall = batch[at + 2] <= 4000 and batch[at + 2] - 1 or 4000
local found, lastUsed, digest, keptCount, keptBytes
if changesState then
  found, lastUsed = call(
    'MGET', earlyClaimKey, claimKey, lateClaimKey, digestKey, keptKey,
    unpack(batch, at + 7, lastSmall)
  ), 5
  -- The number and the bytes of the changes that are kept. Either can be negative if `keptKey` was
  -- deleted while the stream had changes.
  digest, keptCount, keptBytes = found[4], string.match(found[5] or '0 0', '(%S+) (%S+)')
  keptCount, keptBytes = keptCount + 0, keptBytes + 0
  keptBytesMax = keptBytesMax or CHANGES_BYTES_MAX
  if keptBytesMax < keptBytes - TRIM_STEP_BYTES then keptBytesMax = keptBytes - TRIM_STEP_BYTES end
else
  found, lastUsed =
    call('MGET', earlyClaimKey, claimKey, lateClaimKey, unpack(batch, at + 7, lastSmall)), 3
end
-- The record that a process has claimed after it lost several races: "PROCESS\nRECORD". Once there
-- are leaves, `earlyClaimKey` has a set, which counts as absent here. From format 9, `claimKey` has
-- FENCE.
local earlyClaim = found[1]
local claim = earlyClaim or found[2]
if claim == FENCE then claim, claimKey = found[3], lateClaimKey end
local claimed, isOurs
if claim then
  local line = string.find(claim, '\n', 1, true)
  claimed, isOurs = string.sub(claim, line + 1), string.sub(claim, 1, line - 1) == outcomes
end

-- What the batch adds to the digest, in four parts of 32 bits, the highest first.
local sumA, sumB, sumC, sumD = 0, 0, 0, 0
-- What has yet to be stored: the new digest, the totals of the kept changes, and the id of the
-- newest change.
local newDigest, isKeptStale, lastId
local failures, applied
while batch[at] do
  -- Where each list begins, which is also where the one before it ends.
  local transactions, claims, large, absent, tags, puts, firstTransaction =
    unpack(batch, at, at + 6)
  local names = at + 7

  -- 1. Validate the checks of all its transactions. The first group uses up the records in `found`.
  local stale = staleChecks(batch, names, large, absent, tags, found, lastUsed)
  lastUsed = #found

  -- 2. Decide each transaction. The puts of those that pass are compacted, and end at `putsEnd`.
  --    `nextCount` and `nextBytes` are the totals of the kept changes after this group, unless
  --    step 4 deletes some.
  local ownPuts, putsEnd, nextCount, nextBytes, rejected = puts, puts, keptCount, keptBytes, nil
  at = firstTransaction
  for _ = 1, transactions do
    -- `checks` has a byte for each of its checks, with the position in the group. It is false if
    -- the transaction is alone.
    local checks, putValues, _, removals, appends, delta, following = unpack(batch, at, at + 6)
    local checkCount, failed = checks and #checks or tags - names, nil
    if stale then
      for i = 0, checkCount - 1 do
        if stale[checks and string.byte(checks, i + 1) or i] then
          failed = failed or {}
          failed[#failed + 1] = i
        end
      end
    end
    if claimed and not isOurs and not failed then
      for i = ownPuts, ownPuts + putValues - 1, 2 do
        if batch[i] == claimed then failed = { checkCount } end
      end
      -- The drops of records are the first list of the removals.
      for i = removals + 6, removals < appends and batch[removals] - 1 or 0 do
        if batch[i] == claimed then failed = { checkCount } end
      end
    end
    if claims then
      -- `pcall`, because this may fail when memory is short. A claim is only a hint.
      if stale and not claim then
        for _, key in ipairs({ earlyClaimKey, claimKey }) do
          claim = redis.pcall(
            'SET', key, outcomes .. '\n' .. batch[names + failed[1]], 'PX', CLAIM_MS, 'NX'
          )
          if claim then break end
        end
      end
      if not failed and isOurs then
        call('DEL', earlyClaim and earlyClaimKey or claimKey)
        claim, claimed = nil, nil
      end
    end

    failures = failures and failures .. ';' or ''
    if failed then
      failures, rejected = failures .. table.concat(failed, ','), rejected or {}
      rejected[at] = true
    else
      if putsEnd < ownPuts then
        for i = 0, putValues - 1 do batch[putsEnd + i] = batch[ownPuts + i] end
      end
      putsEnd, applied = putsEnd + putValues, applied or putValues > 0 or following > at + 7
      for i = appends, delta - 1 do
        nextCount = nextCount + 1
        nextBytes = nextBytes + #batch[i]
        isKeptStale = true
      end
      if delta < following then
        sumA = sumA + batch[delta]
        sumB = sumB + batch[delta + 1]
        sumC = sumC + batch[delta + 2]
        sumD = sumD + batch[delta + 3]
      end
    end
    at, ownPuts = following, ownPuts + putValues
  end
  local isLast = not batch[at]
  if isLast and sumA + sumB + sumC + sumD > 0 then
    local a, b, c, d = 0, 0, 0, 0
    if digest then a, b, c, d = struct.unpack('>I4I4I4I4', digest) end
    d = d + sumD
    c = c + sumC + (d - d % 2 ^ 32) / 2 ^ 32
    b = b + sumB + (c - c % 2 ^ 32) / 2 ^ 32
    a = a + sumA + (b - b % 2 ^ 32) / 2 ^ 32
    newDigest = struct.pack('>I4I4I4I4', a % 2 ^ 32, b % 2 ^ 32, c % 2 ^ 32, d % 2 ^ 32)
  end

  -- 3. Write the records. A full Redis refuses only a script's first write, and only if that is no
  --    delete. So the puts come first, and the totals join them only if there are any. They take
  --    the places before the puts, whose values are no longer needed.
  if puts < putsEnd then
    if newDigest then
      puts = puts - 2
      batch[puts], batch[puts + 1], newDigest = digestKey, newDigest, nil
    end
    if isLast and isKeptStale then
      puts, isKeptStale = puts - 2, false
      -- '%d' is much faster than '%.0f', but has only 32 bits on some platforms.
      batch[puts] = keptKey
      batch[puts + 1] =
        string.format(nextBytes < 2 ^ 31 and '%d %d' or '%.0f %.0f', nextCount, nextBytes)
    end
    putMany(batch, puts, putsEnd)
  end

  -- 4. Apply the rest of each transaction that has passed.
  at = firstTransaction
  for _ = 1, transactions do
    local openAdds, stateAdds, removals, appends, delta, following =
      at + 7, unpack(batch, at + 2, at + 6)
    if not (rejected and rejected[at]) then
      if openAdds < stateAdds then callMany('ZADD', openKey, batch, openAdds, stateAdds) end
      if stateAdds < removals then callMany('ZADD', stateKey, batch, stateAdds, removals) end
      if removals < appends then
        local drops, openDrops, openRanges, tombstoneAdds, tombstoneDrops, stateDrops =
          removals + 6, unpack(batch, removals, removals + 4)
        callMany('DEL', nil, batch, drops, openDrops)
        callMany('ZREM', openKey, batch, openDrops, openRanges)
        for i = openRanges, tombstoneAdds - 1, 2 do
          call('ZREMRANGEBYLEX', openKey, batch[i], batch[i + 1])
        end
        -- Between the adds and the drops of the state index, since both have the names that live
        -- keys would have.
        if tombstoneAdds < stateDrops then
          openNames().moveTombstones(batch, tombstoneAdds, tombstoneDrops, stateDrops)
        end
        if callMany('ZREM', stateKey, batch, stateDrops, appends) < appends - stateDrops then
          openNames().dropFromLeaves(batch, stateDrops, appends)
        end
      end
      for i = appends, delta - 1 do
        local change = batch[i]
        keptCount, keptBytes = keptCount + 1, keptBytes + #change
        -- The oldest changes are deleted while there are too many or too many bytes. The XADD does
        -- that, because the ACL has no XTRIM.
        local lastDeleted
        -- In place of true, `changesState` can be the id up to which the changes have expired. The
        -- first append deletes one step of them.
        if changesState ~= true then
          local bytesMin = keptBytes - TRIM_STEP_BYTES
          repeat
            local from = lastDeleted and '(' .. lastDeleted or '-'
            local expired = call('XRANGE', changesKey, from, changesState, 'COUNT', '8')
            for j = 1, #expired do
              keptCount, keptBytes = keptCount - 1, keptBytes - #expired[j][2][2]
              lastDeleted, isKeptStale = expired[j][1], true
            end
          until #expired == 0 or keptBytes <= bytesMin
          changesState = true
        end
        while keptCount > CHANGES_MAX or keptBytes > keptBytesMax do
          isKeptStale = true
          local oldest =
            call('XRANGE', changesKey, lastDeleted and '(' .. lastDeleted or '-', '+', 'COUNT', '8')
          if #oldest == 0 then
            keptCount, keptBytes = 1, #change
            break
          end
          for j = 1, #oldest do
            keptCount, keptBytes = keptCount - 1, keptBytes - #oldest[j][2][2]
          end
          lastDeleted = oldest[#oldest][1]
        end
        -- The positions are 0-1, 0-2 and so on without gaps, so that a reader notices what was
        -- deleted.
        if change == '' then
          -- No reader passes the mark of a snapshot, so it deletes all changes before it.
          lastId = call('XADD', changesKey, 'MAXLEN', '=', '1', '0-*', 'c', change)
          keptCount, keptBytes, isKeptStale = 1, 0, true
        elseif lastDeleted then
          lastId = call(
            'XADD', changesKey, 'MINID', '=',
            string.format('0-%.0f', string.sub(lastDeleted, 3) + 1), '0-*', 'c', change
          )
        else
          lastId = call('XADD', changesKey, '0-*', 'c', change)
        end
        if #change < POSITION_STORED_BYTES then lastId = nil end
      end
    end
    at = following
  end
end

if newDigest then call('SET', digestKey, newDigest) end
if isKeptStale then call('SET', keptKey, string.format('%.0f %.0f', keptCount, keptBytes)) end
if lastId then call('SET', lastChangeKey, lastId) end
local counter = applied and call('INCR', counterKey)
counter = counter and string.format(counter < 2 ^ 31 and '%d' or '%.0f', counter)
  or call('GET', counterKey) or '0'
local reply = counter .. '|' .. failures
if lost then reply = reply .. '|' .. table.concat(lost, ',') end
if canWrite and (call('HSET', outcomes, place, number .. ':' .. reply) == 1 or place == '0') then
  call('EXPIRE', outcomes, REMEMBERED_S)
end
return reply
