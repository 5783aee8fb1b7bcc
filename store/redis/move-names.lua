-- Moves consecutive names of the large set to leaves, if it has enough of them. Returns the name
-- with which the next step should begin, or nil if there are too few.
-- ARGV: how many names to move, or a few more; how many must be waiting, as a share of those in
-- leaves; the name to begin with
local LEAF_MAX, FILLED = 128, 96
local left, moved = tonumber(ARGV[1]), 0
local large = call('ZCARD', stateKey)
if large < left or large < ARGV[2] * (call('GET', countKey) or 0) then
  return nil
end
if not memberAt(boundsKey, '0') then
  call('ZADD', boundsKey, '0', '\255')
  -- An older build reads this record before it writes anything. Now that fails: it would look for
  -- names in the large set only.
  call('DEL', earlyClaimKey)
  call('ZADD', earlyClaimKey, '0', 'format 4')
end

local function newLeaf(bound, names)
  addToLeaf(bound, names)
  call('ZADD', boundsKey, '0', bound)
end
local start = memberAt(stateKey, '0', '[' .. ARGV[3]) or memberAt(stateKey, '0')
-- The first name that is not moved yet, and the last one that is.
local first, last = start, nil
while first and left > 0 do
  local bound = boundAbove(first)
  local leaf = leafOf(bound)
  local size = call('ZCARD', leaf)
  -- Names inserted in ascending order leave nearly full leaves behind, with some space for later
  -- inserts.
  local isBehind = size >= FILLED and not memberAt(leaf, '0', '(' .. first)
  if isBehind or size == LEAF_MAX then
    local middle = isBehind and first or memberAt(leaf, HALF)
    newLeaf(middle, call('ZRANGEBYLEX', leaf, '-', '(' .. middle))
    call('ZREMRANGEBYLEX', leaf, '-', '(' .. middle)
    -- That takes as long as moving so many.
    left = left - HALF
  else
    local room = (size < FILLED and FILLED or LEAF_MAX) - size
    local names = call('ZRANGEBYLEX', stateKey, '[' .. first, '(' .. bound, 'LIMIT', '0', room + 1)
    local following = table.remove(names, room + 1)
    if size == 0 and following then
      newLeaf(following, names)
    else
      addToLeaf(bound, names)
    end
    last = names[#names]
    first = following or memberAt(stateKey, '0', '(' .. last)
    left, moved = left - #names, moved + #names
  end
end
if last then
  call('ZREMRANGEBYLEX', stateKey, '[' .. start, '[' .. last)
  addToCount(moved)
end
return first or ''
