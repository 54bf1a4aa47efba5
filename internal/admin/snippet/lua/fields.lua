-- The response fields that state a limit, which both the node and a backend may send.

-- least_left returns the smallest remaining quota that the rate limit headers state, and whether RateLimit
-- is a list of named limits. headers maps lower-case names to lists of values. A header about model
-- tokens counts only if it is 0.
local function least_left(headers)
	local least, named = math.huge, false
	for name, values in pairs(headers) do
		for _, value in ipairs(name:find "rate%-?limit" and values or {}) do
			if name == "ratelimit" then
				for left in value:gmatch ";%s*[ra]=(%d+)" do least, named = min(least, tonumber(left)), true end
				value = value:match "remaining=(%d+)" or ""
			elseif not name:find "remaining" then
				break
			end
			local left = tonumber(value:match "^%s*(%d+)" or "")
			if left and (left == 0 or not name:find "tokens") then least = min(least, left) end
		end
	end
	return least, named
end

local DRAFT_FIELDS = { "ratelimit", "ratelimit-policy", "ratelimit-limit", "ratelimit-remaining", "ratelimit-reset" }
local X_FIELDS = {}
for name in ("limit remaining reset reset-after retry-after used policy window resource bucket scope"):gmatch "%S+" do
	X_FIELDS[#X_FIELDS + 1] = "x-ratelimit-" .. name
end

-- choose_fields compares the node's quota fields with those in a backend's response, as the node's own
-- reverse proxy does. If the client should get the node's fields, it returns the backend fields to remove.
local function choose_fields(ours, status, theirs)
	local their_left, named = least_left(theirs)
	if ours.ratelimit and named then return {} end -- both fit in one list
	if status == 429 or theirs["retry-after"] and (status == 403 or status == 503) or their_left < least_left(ours) then return nil end
	return ours["x-ratelimit-limit"] and X_FIELDS or DRAFT_FIELDS
end
