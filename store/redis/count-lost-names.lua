-- Returns at least how many names the state index has lost (INTEGRITY 1). Nothing counts the large
-- set, but it has the name of the members key until that is moved to a leaf. ARGV: the name of that
-- record
local lost = tonumber(call('GET', countKey) or 0)
for _, bound in ipairs(call('ZRANGEBYLEX', boundsKey, '-', '+')) do
  lost = lost - call('ZCARD', leafOf(bound))
end
if lost > 0 then return lost end
local bound, from = boundAbove(LIVE), '[' .. LIVE
local isNamed =
  memberAt(stateKey, '0', from) == LIVE or (bound and memberAt(leafOf(bound), '0', from) == LIVE)
return not isNamed and call('MGET', ARGV[1])[1] and 1 or 0
