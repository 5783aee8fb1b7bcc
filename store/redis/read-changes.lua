-- Returns the bounds from change-bounds.lua, which scripts.ts prepends, and the bytes of
-- consecutive entries. Redis tells the size of an entry only by loading it, so they are loaded one
-- at a time.
-- ARGV: the fields of `EntryRange` in ../backend.ts
local from, step, limit, bytesLeft =
  tonumber(ARGV[1]), tonumber(ARGV[2]), tonumber(ARGV[3]), tonumber(ARGV[4])
local entries = {}
for position = from, step > 0 and last or 1, step do
  if #entries >= limit or bytesLeft <= 0 then break end
  local id = string.format('0-%.0f', position)
  local entry = call('XRANGE', changesKey, id, id, 'COUNT', '1')[1]
  if not entry then break end
  entries[#entries + 1] = entry[2][2]
  bytesLeft = bytesLeft - #entry[2][2]
end
return { first, last, entries }
