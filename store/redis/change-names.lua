-- Deletes names, and moves them between the ranges of live keys and of tombstones. The names are a
-- range of a list; `to` is exclusive.

-- Merges a small leaf into the next one, if it fits. An empty leaf is always removed.
local function join(bound)
  local following = boundAbove(bound)
  if not following then return end
  local names = call('ZRANGEBYLEX', leafOf(bound), '-', '+')
  if #names > 0 then
    if memberAt(leafOf(following), HALF) then return end
    addToLeaf(following, names)
    call('DEL', leafOf(bound))
  end
  call('ZREM', boundsKey, bound)
end
-- Returns whether the name was in a leaf. The caller updates the count.
local function dropFromLeaf(name)
  local bound = boundAbove(name)
  if not bound or call('ZREM', leafOf(bound), name) == 0 then return false end
  if not memberAt(leafOf(bound), FEW) then join(bound) end
  return true
end
local function dropFromLeaves(list, from, to)
  local dropped = 0
  for i = from, to - 1 do
    if dropFromLeaf(list[i]) then dropped = dropped + 1 end
  end
  if dropped > 0 then addToCount(-dropped) end
end
-- Moves the names before `middle` into the range of tombstones, and the others out of it. A name
-- may be in its range already.
local function moveTombstones(list, from, middle, to)
  if not totals then return end
  local dropped, count, keyBytes = 0, string.match(totals, '(%S+) (%S+)')
  for i = from, to - 1 do
    local old, new, sign = list[i], DELETED .. string.sub(list[i], 2), 1
    if i >= middle then old, new, sign = new, old, -1 end
    local isFound = call('ZREM', stateKey, old) == 1
    if not isFound and dropFromLeaf(old) then isFound, dropped = true, dropped + 1 end
    if isFound then
      call('ZADD', stateKey, '0', new)
      count, keyBytes = count + sign, keyBytes + sign * (#new - 1)
    end
  end
  if dropped > 0 then addToCount(-dropped) end
  totals = string.format('%.0f %.0f', count, keyBytes)
  call('SET', tombstonesKey, totals)
end
