-- The set of the names of replicated records. Each script that reads or changes the leaves begins
-- with this file. New names come into one large sorted set. From format 4 on, move-names.lua moves
-- them to leaves, which are sorted sets of at most 128 names: Redis keeps so small a set in 25
-- bytes a name, and a large one in 125. A leaf is found by its bound: it has the names below its
-- bound that are not below the bound before. No name reaches the last bound. Each name is in one
-- place. The large set is `stateKey`, the bounds are `boundsKey`, and the number of names in leaves
-- is `countKey`. From format 9, the name of a tombstone begins with DELETED instead of LIVE, and
-- the bounds have another key (index-tombstones.lua).
local HALF, FEW = '64', '32'
-- "COUNT KEY_BYTES" of the names that begin with DELETED; false before format 9.
local totals = call('GET', tombstonesKey)
local boundsKey = totals and lateBoundsKey or leavesKey

-- The member at this place, counted from 0, of those from `min` on; nil if there are fewer.
local function memberAt(key, place, min)
  return call('ZRANGEBYLEX', key, min or '-', '+', 'LIMIT', place, '1')[1]
end
local function boundAbove(name) return memberAt(boundsKey, '0', '(' .. name) end
local function leafOf(bound) return leavesKey .. ':' .. bound end
local function addAll(key, names)
  local list = {}
  -- The last one first, since Redis looks for the place of each from the beginning.
  for i = #names, 1, -1 do
    list[#list + 1] = '0'
    list[#list + 1] = names[i]
  end
  call('ZADD', key, unpack(list))
end
local function addToLeaf(bound, names) addAll(leafOf(bound), names) end
local function addToCount(names)
  call('SET', countKey, string.format('%.0f', tonumber(call('GET', countKey) or 0) + names))
end
