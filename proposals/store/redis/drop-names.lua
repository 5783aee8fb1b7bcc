-- Deletes names from the leaves. Some of them were in the large set. This is the body of `dropFromLeaves(list, from, to)`, which
-- compare-and-write.lua calls with a range of a list; `to` is exclusive.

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
local dropped = 0
for i = from, to - 1 do
  local bound = boundAbove(list[i])
  if bound and call('ZREM', leafOf(bound), list[i]) == 1 then
    dropped = dropped + 1
    if not memberAt(leafOf(bound), FEW) then join(bound) end
  end
end
if dropped > 0 then addToCount(-dropped) end
