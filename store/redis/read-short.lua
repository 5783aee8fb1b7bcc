-- Returns each of these records that has fewer bytes than this, and nothing for any other, without
-- reading the rest of it.
-- KEYS: the records
-- ARGV: the number of bytes
local found = {}
for i, name in ipairs(KEYS) do
  local bytes = redis.call('GETRANGE', name, '0', ARGV[1] - 1)
  found[i] = #bytes < tonumber(ARGV[1]) and bytes or ''
end
return found
