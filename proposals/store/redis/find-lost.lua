-- The body of `findLost(list, from, to)`.
-- Returns the positions of the records that the state index names although they are absent
-- (INTEGRITY 1), or nil if there are none. The range of the list has names in the index and names
-- of records in alternation. `to` is exclusive, and positions count pairs from 0. It runs for every
-- new key, so it does without the closures of names.lua.
local totals, lost = call('GET', tombstonesKey), nil
local boundsKey = totals and lateBoundsKey or leavesKey
local hasLeaves = true
for i = from, to - 1, 2 do
  local name = list[i]
  while name do
    -- The ACL has no ZSCORE. This ZADD has the same reply, changes no member, and costs less than
    -- a range query. A full Redis refuses it, so only its nil is final.
    local isNamed = redis.pcall('ZADD', stateKey, 'XX', 'INCR', '0', name)
      and call('ZRANGEBYLEX', stateKey, '[' .. name, '[' .. name)[1]
    if hasLeaves and not isNamed then
      local bound = call('ZRANGEBYLEX', boundsKey, '(' .. name, '+', 'LIMIT', '0', '1')[1]
      hasLeaves = bound
      local leaf = bound and leavesKey .. ':' .. bound
      -- Valkey would expand a compact leaf to fit a name above `zset-max-listpack-value`, which
      -- is 64 by default.
      isNamed = leaf and (#name > 64 or redis.pcall('ZADD', leaf, 'XX', 'INCR', '0', name))
        and call('ZRANGEBYLEX', leaf, '[' .. name, '[' .. name)[1]
    end
    -- GETRANGE spares loading a record that exists. MGET also finds none if the key has another
    -- type.
    if isNamed then
      local head = redis.pcall('GETRANGE', list[i + 1], '0', '0')
      if #head == 0 and not call('MGET', list[i + 1])[1] then
        lost = lost or {}
        lost[#lost + 1] = (i - from) / 2
      end
      break
    end
    -- A key may also be among the tombstones.
    name = totals and totals ~= '0 0' and string.sub(name, 1, 1) == LIVE
      and DELETED .. string.sub(name, 2)
  end
end
return lost
