-- Returns the names in one or two ranges. Each range has several lists: its names in leaves in
-- ascending order, then those in the large set. They are one JSON text, which costs both sides far
-- less than a reply for each name. cjson leaves bytes above 127 as they are, so it is in Latin-1.
-- ARGV: the beginning and the end of a range, as ZRANGEBYLEX takes them; the most names in its
-- leaves and in the large set; a second range
local lists, limit = {}, ARGV[3]
-- cjson would encode an empty list as an object.
local function addList(names) lists[#lists + 1] = names[1] and names end
local function addRange(min, max)
  local left = tonumber(limit)
  local bound = boundAbove(string.sub(min, 2))
  while bound do
    local names = call('ZRANGEBYLEX', leafOf(bound), min, max, 'LIMIT', '0', left)
    addList(names)
    left = left - #names
    if left == 0 then
      -- Later names of the large set are not wanted.
      max = '(' .. names[#names]
      break
    end
    -- This bound and the next one, if they are in the range. If this one is not, no later leaf has
    -- names of the range.
    local bounds = call('ZRANGEBYLEX', boundsKey, '[' .. bound, max, 'LIMIT', '0', '2')
    bound = bounds[1] and (bounds[2] or boundAbove(bound))
  end
  addList(call('ZRANGEBYLEX', stateKey, min, max, 'LIMIT', '0', limit))
end
addRange(ARGV[1], ARGV[2])
if ARGV[4] then addRange(ARGV[4], ARGV[5]) end
return lists[1] and cjson.encode(lists) or '[]'
