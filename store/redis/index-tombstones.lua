-- One step of the migration to the layout of format 9 (decision 33). Returns the name with which
-- the next step begins.
-- ARGV: nothing, to begin the migration if necessary. Otherwise the names with which this step and
-- the next one begin, and then the name and the tag of each tombstone between them.
if not totals then
  call('SET', tombstonesKey, '0 0')
  call('SET', cursorKey, LIVE)
  -- Older builds fail before they write: those of formats 1 to 3 at a set in the place of their
  -- claim, and later ones at a claim without a newline.
  call('DEL', earlyClaimKey)
  call('ZADD', earlyClaimKey, '0', FENCE)
  call('SET', claimKey, FENCE)
  -- Their scans would miss tombstones. So the bounds move, and a string takes their place. The
  -- released ACL has no RENAME.
  local bounds = call('ZRANGEBYLEX', leavesKey, '-', '+', 'LIMIT', '0', '1000')
  while #bounds > 0 do
    addAll(lateBoundsKey, bounds)
    bounds = call('ZRANGEBYLEX', leavesKey, '(' .. bounds[#bounds], '+', 'LIMIT', '0', '1000')
  end
  call('SET', leavesKey, FENCE)
  return LIVE
end

local cursor = call('GET', cursorKey) or LIVE
-- Another process may have taken this step.
if cursor ~= ARGV[1] then return cursor end
-- Redis checks its maxmemory at the first write only, and would allow a ZREM.
call('SET', cursorKey, ARGV[2])
local names = {}
for i = 3, #ARGV, 2 do
  -- If the record has been written since, that transaction has put its name in the right range.
  if call('GETRANGE', recordPrefix .. string.sub(ARGV[i], 2), '0', '11') == ARGV[i + 1] then
    names[#names + 1] = ARGV[i]
  end
end
moveTombstones(names, 1, #names + 1, #names + 1)
return ARGV[2]
