-- Key limits. A proxy cannot count millions of keys, so its node decides the requests that such a
-- limit may match, budgets included. A request here has client, method, target, host, scheme and
-- headers, each header a list of values.

local KEPT_BYTES_MAX = 4194304 -- size limit of the cache of refusals in each process
local NOT_FOR_CLIENTS = {
	["x-subak-keep"] = true, ["x-subak-page"] = true, ["x-subak-set-cookie"] = true, date = true, ["content-length"] = true, connection = true,
}
local NO_NODE = { status = 429, headers = { ["Retry-After"] = "1", ["Cache-Control"] = "no-store" }, body = "" }

local kept, kept_bytes, kept_till = {}, 0, 0
local silent_till, ask_problem = 0, nil

-- identity returns a cache key, which is equal for requests with the same rate limit keys.
local function identity(keys, request)
	local path, query = request.target:match "^([^?]*)(.*)"
	local parts = { request.method, request.host, keys.path and path or "", keys.query and query or "", keys.client and request.client or "" }
	parts[#parts + 1] = table.concat(request.headers.host or {}, "\r") -- in nginx, it can differ from request.host
	for _, name in ipairs(keys.headers) do
		parts[#parts + 1] = table.concat(request.headers[name] or {}, "\r")
	end
	return table.concat(parts, "\n")
end

-- keep caches a refusal. Entries are valid for at most a second, so the cache is simply cleared periodically.
local function keep(id, decision, now)
	if now >= kept_till then kept, kept_bytes, kept_till = {}, 0, now + 5 end
	if decision.keep > 0 and kept_bytes < KEPT_BYTES_MAX then
		decision.till, kept[id], kept_bytes = now + decision.keep, decision, kept_bytes + #id + #decision.body + 1000
	end
end

local function ask_on(socket, keys, request)
	local lines = { request.client, request.method, request.target, request.host }
	for name, values in pairs(request.headers) do
		for _, value in ipairs(values) do lines[#lines + 1] = name .. ": " .. value end
	end
	-- With the scheme, the node offers the cookie that the visitor gets if the backend sends Subak-Clear.
	local path = keys.clearance and "/v1/quota/ask?scheme=" .. request.scheme or "/v1/quota/ask"
	local status, headers, body = post(socket, path, "application/octet-stream", keys, table.concat(lines, "\n"))
	local decision = { status = status, headers = {}, body = body, cookie = headers["X-Subak-Set-Cookie"] }
	for name, value in pairs(headers) do
		if name:lower() == "x-subak-keep" then decision.keep = min(tonumber(value) or 0, 1) end
		if not NOT_FOR_CLIENTS[name:lower()] then decision.headers[name] = value end
	end
	return decision.keep and decision or unexpected(status, body)
end

-- decision_for returns the node's decision, or nothing if the proxy must decide alone. own has the
-- proxy's clock and log, and with_socket, which calls a function with a socket to the node.
local function decision_for(request, strict, keys, own)
	local id, now = identity(keys, request), own.clock()
	if kept[id] and now < kept[id].till then return kept[id] end
	if now >= silent_till then
		local ok, decision = pcall(own.with_socket, function(socket) return ask_on(socket, keys, request) end)
		if ok then
			if ask_problem then own.log "subak: key limits apply again" end
			ask_problem = nil
			keep(id, decision, now)
			return decision
		end
		if not ask_problem then own.log("subak: key limits do not apply, and strict ones refuse: " .. tostring(decision)) end
		ask_problem, silent_till = decision, own.clock() + AGAIN
	end
	return strict and NO_NODE or nil
end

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
