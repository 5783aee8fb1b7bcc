-- Like find-lost.lua, for the set of open instances.
-- ARGV: members of that set and names of records, in alternation
local lost = {}
for i = 1, #ARGV, 2 do
  local exactly = '[' .. ARGV[i]
  local isAbsent =
    #redis.pcall('GETRANGE', ARGV[i + 1], '0', '0') == 0 and not call('MGET', ARGV[i + 1])[1]
  if isAbsent and call('ZRANGEBYLEX', openKey, exactly, exactly)[1] then
    lost[#lost + 1] = (i - 1) / 2
  end
end
return lost
