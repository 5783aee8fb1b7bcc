-- The body of `findLost(list, from, to)`.
-- Returns the positions of the records that the state index names although they are absent
-- (INTEGRITY 1), or nil if there are none. The range of the list has their names in the index.
-- `to` is exclusive, and positions count from 0.
--
-- The names must be in ascending byte order, or a loss goes unnoticed. The caller sorts them,
-- because Lua compares strings by the locale. The range must not be empty.
local totals, lost = call('GET', tombstonesKey), nil
local boundsKey = totals and lateBoundsKey or leavesKey

-- Checks the records of those names from `first` to `last` that this set has.
local function searchSet(key, names, first, last)
  -- The new keys of a batch are often neighbours, with no other name between them. A short run is
  -- probed name by name, which costs less than range queries that find something.
  if last - first >= 8 then
    local min, max = '[' .. names[first], '[' .. names[last]
    if not call('ZRANGEBYLEX', key, min, max, 'LIMIT', '0', '1')[1] then return end
    if last - first >= 32 then
      local middle = math.floor((first + last) / 2)
      searchSet(key, names, first, middle)
      return searchSet(key, names, middle + 1, last)
    end
  end
  for i = first, last do
    local name = names[i]
    -- The ACL has no ZSCORE. This ZADD has the same reply, changes no member, and costs less than
    -- a range query. A full Redis refuses it, so only its nil is final. Valkey would expand a
    -- compact leaf to fit a name above `zset-max-listpack-value`, which is 64 by default.
    if (#name > 64 and key ~= stateKey or redis.pcall('ZADD', key, 'XX', 'INCR', '0', name))
      and call('ZRANGEBYLEX', key, '[' .. name, '[' .. name)[1] then
      local record = recordPrefixes()[string.sub(list[i], 1, 1)] .. string.sub(list[i], 2)
      -- GETRANGE spares loading a record that exists. MGET also finds none if the key has another
      -- type.
      if #redis.pcall('GETRANGE', record, '0', '0') == 0 and not call('MGET', record)[1] then
        lost = lost or {}
        lost[#lost + 1] = i - from
      end
    end
  end
end
-- If the first and the last name have the same bound, all belong to one leaf. Otherwise the halves
-- are searched, so no bound is looked up twice. `low` and `high` are the bounds, if they are known.
local function searchLeaves(names, first, last, low, high)
  if first == last then low = low or high end
  low = low or call('ZRANGEBYLEX', boundsKey, '(' .. names[first], '+', 'LIMIT', '0', '1')[1]
  if not low then return end
  high = first == last and low or high
    or call('ZRANGEBYLEX', boundsKey, '(' .. names[last], '+', 'LIMIT', '0', '1')[1]
  if low == high then return searchSet(leavesKey .. ':' .. low, names, first, last) end
  local middle = math.floor((first + last) / 2)
  searchLeaves(names, first, middle, low, nil)
  searchLeaves(names, middle + 1, last, nil, high)
end

searchSet(stateKey, list, from, to - 1)
searchLeaves(list, from, to - 1)
-- A key may also be among the tombstones. The names of keys are consecutive.
if totals and totals ~= '0 0' then
  local deleted, first, last = {}, nil, nil
  for i = from, to - 1 do
    if string.sub(list[i], 1, 1) == LIVE then
      deleted[i], first, last = DELETED .. string.sub(list[i], 2), first or i, i
    end
  end
  if first then
    searchSet(stateKey, deleted, first, last)
    searchLeaves(deleted, first, last)
  end
end
return lost
