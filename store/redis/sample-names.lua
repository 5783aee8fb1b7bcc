-- Takes a systematic sample of the names in a range, from the large set or from the leaves. Returns
-- the beginning of the rest of the range ('' at its end), followed by pairs of a name and the
-- number of names that it represents.
-- ARGV: 'leaves' or 'large'; the first name and the exclusive end of the range; where to continue,
-- as ZRANGEBYLEX takes it; the stride
local SAMPLES = 16
local isLeaves, from, before, min, stride =
  ARGV[1] == 'leaves', ARGV[2], ARGV[3], ARGV[4], tonumber(ARGV[5])
local reply = { '' }
local function add(member, weight)
  local names =
    isLeaves and call('ZRANGEBYLEX', leafOf(member), '[' .. from, '(' .. before) or { member }
  if #names > 0 then reply[#reply + 1] = { names[math.ceil(#names / 2)], weight * #names } end
end
for _ = 1, SAMPLES do
  local member = call(
    'ZRANGEBYLEX', isLeaves and boundsKey or stateKey, min, '(' .. before, 'LIMIT', stride - 1, '1'
  )[1]
  if member then
    add(member, stride)
    min = '(' .. member
  elseif stride > 1 then
    stride = math.floor(stride / 2)
  else
    -- The last leaf of the range has its bound outside it.
    local last = isLeaves and memberAt(boundsKey, '0', '[' .. before)
    if last then add(last, 1) end
    return reply
  end
end
reply[1] = min
return reply
