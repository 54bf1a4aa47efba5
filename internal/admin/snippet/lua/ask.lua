-- Questions to the node. A quota is a cache of the node's admissions, so a request that finds no token is
-- decided by the node. So is every request that a key limit may match, budgets included, because a proxy
-- cannot count millions of keys.
--
-- A request here has client, method, target, host, scheme and headers, each header a list of values. The
-- argument `own` has what differs between the proxies:
--
--   name, clock, sleep, log
--   keys                 the snippet's settings for key limits, or nil
--   describe()           returns the current request
--   nodes                see nodes_of
--   refuses              whether a request without a bucket is refused if no node decides it
--   has_error_page       whether the site shows its own page for a refusal
--   polling()            returns the number of the node that assigns the quotas
--   with_socket(node, use)  calls a function with a socket to a node
--   polled_at()          returns the time of the latest successful quota request
--   on_quiet(bucket)     is called when bucket.quiet_till has changed
--   count_asked(bucket)  counts a question that a larger quota would have saved
--   is_shadow(bucket)    reports whether the bucket's latest quota was in shadow mode

local ASK_TIMEOUT = 1.5 -- seconds; the node responds sooner, because each question states this
local HOLD = 5 -- seconds after the latest quota in which requests wait for a node that restarts
local OPEN_MAX = 256 -- requests of one bucket in one process that may wait at the node, or for it
local AT_ONCE_MAX = 32 -- further open questions, which the node must decide at once
local PAUSE, PAUSE_MAX = 0.02, 0.2 -- seconds between the attempts of a request that is held, or waits for its turn
local KEPT_BYTES_MAX = 4194304 -- size limit of the cache of refusals in each process
local NOT_FOR_CLIENTS = {
	["x-subak-keep"] = true, ["x-subak-flooded"] = true, ["x-subak-page"] = true, ["x-subak-set-cookie"] = true,
	date = true, ["content-length"] = true, connection = true, server = true, ["keep-alive"] = true,
}
local PASS = { status = 200, headers = {} }
local NO_NODE = { status = 429, headers = { ["Retry-After"] = "1", ["Cache-Control"] = "no-store" }, body = "" }

local kept, kept_bytes, kept_till = {}, 0, 0
local failed_at -- when a request last got no decision because of errors; nil after a decision

-- A page is reused for other requests, so takes_page holds only for those that the node also takes for navigations.
local function takes_page(request, own)
	local h = request.headers
	local navigates = (h["sec-fetch-mode"] or { "navigate" })[1] == "navigate" and not (h["x-requested-with"] or h.range)
	return navigates and not own.has_error_page and is_browser((h.accept or {})[1])
end

-- identity returns a cache key, which is equal for requests with the same rate limit keys and the same form of refusal.
local function identity(request, own)
	local keys = own.keys
	local path, query = request.target:match "^([^?]*)(.*)"
	local parts = { request.method, request.host, keys.path and path or "", keys.query and query or "", keys.client and request.client or "" }
	parts[#parts + 1] = table.concat(request.headers.host or {}, "\r") -- in nginx, it can differ from request.host
	parts[#parts + 1] = tostring(takes_page(request, own))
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

-- ask_on returns the node's decision. With holds, it returns nothing if the node has no token yet, but expects its share soon.
local function ask_on(socket, own, request, holds)
	local keys = own.keys
	local lines = { request.client, request.method, request.target, request.host }
	for name, values in pairs(request.headers) do
		for _, value in ipairs(values) do lines[#lines + 1] = name .. ": " .. value end
	end
	local path = ("/v1/quota/ask?timeout=%.0fms"):format(request.at_once and 1 or ASK_TIMEOUT * 1000)
	if takes_page(request, own) then path = path .. "&page" end
	if holds then path = path .. "&holds" end
	if keys and keys.client then path = path .. "&proxy=" .. own.name end
	-- With the scheme, the node offers the cookie that the visitor gets if the backend sends Subak-Clear.
	if keys and keys.clearance then path = path .. "&scheme=" .. request.scheme end
	local status, headers, body = post(socket, path, "application/octet-stream", keys, table.concat(lines, "\n"))
	if headers["X-Subak-Starting"] then return nil end
	local decision = { status = status, headers = {}, body = body, cookie = headers["X-Subak-Set-Cookie"], flooded = headers["X-Subak-Flooded"] }
	for name, value in pairs(headers) do
		if name:lower() == "x-subak-keep" then decision.keep = min(tonumber(value) or 0, 1) end
		if not NOT_FOR_CLIENTS[name:lower()] then decision.headers[name] = value end
	end
	return decision.keep and decision or unexpected(status, body)
end

-- ask_once lets only a few requests a second try a node that has failed. An attempt at another node can take a TLS
-- handshake, and hundreds of held requests would keep a slow node from recovering.
local function ask_once(node, request, holds, own)
	if node.ask_problem then node.silent_till = own.clock() + AGAIN end
	local ok, decision = pcall(own.with_socket, node, function(socket) return ask_on(socket, own, request, holds) end)
	if ok then
		if node.ask_problem then own.log("subak: the node at " .. node.name .. " decides requests again") end
		node.ask_problem, node.silent_till, failed_at = nil, 0, nil
		return decision
	end
	if not node.ask_problem then own.log("subak: the node at " .. node.name .. " decides no requests: " .. tostring(decision)) end
	node.ask_problem, node.silent_till, failed_at = decision, own.clock() + AGAIN, own.clock()
end

local turn = 1 -- the number of the other node that was asked first most recently

-- first_node returns the number of the node to ask first. The other nodes take turns, because each has only a part
-- of the limit until the loans to a dead node have expired.
local function first_node(own, now)
	local nodes = own.nodes
	if own.polling() == 1 and now >= nodes[1].silent_till then return 1 end
	for _ = 2, #nodes do
		turn = turn < #nodes and turn + 1 or 2
		if now >= nodes[turn].silent_till then return turn end
	end
	return own.polling()
end

-- ask_node returns the decision of the first node that responds, or nothing. With holds, it tries again while a node may
-- be restarting. A question that has timed out is not repeated at that node, because the node may still charge it.
local function ask_node(request, holds, own)
	local hold_till, give_up = holds and own.polled_at() + HOLD or 0, own.clock() + HOLD + ASK_TIMEOUT
	local nodes, timed_out = own.nodes, {}
	while true do
		local round, next_at = own.clock(), math.huge
		local first = first_node(own, round)
		for i = first - 1, first + #nodes - 2 do
			local node, began = nodes[i % #nodes + 1], own.clock()
			if began >= node.silent_till and began < give_up and not timed_out[node] then
				local decision = ask_once(node, request, began < hold_till, own)
				if decision then return decision end
				timed_out[node] = own.clock() > began + ASK_TIMEOUT - 2 * PAUSE
			end
			if not timed_out[node] then next_at = min(next_at, node.silent_till) end
		end
		if next_at == math.huge or round >= hold_till then return nil end
		own.sleep(max(next_at - own.clock(), PAUSE))
	end
end

-- A proxy ends a request's Lua code without notice if its client leaves. So open requests are counted by the
-- period in which they began, and a count is dropped when all of its requests must have ended.
local OPEN_PERIOD = HOLD + 2 * ASK_TIMEOUT

local function new_open(most) return { most = most, period = 0, newer = { n = 0 }, older = { n = 0 } } end

-- enter counts an open request and returns its counter, unless there are too many.
local function enter(open, own)
	local period = floor(own.clock() / OPEN_PERIOD)
	if period > open.period then
		open.older = period == open.period + 1 and open.newer or { n = 0 }
		open.period, open.newer = period, { n = 0 }
	end
	local counter = open.newer
	if counter.n + open.older.n >= open.most then return nil end
	counter.n = counter.n + 1
	return counter
end

local function leave(counter)
	if counter then counter.n = counter.n - 1 end
end

local function prepare_questions(bucket)
	bucket.open, bucket.open_keys, bucket.open_at_once = new_open(OPEN_MAX), new_open(OPEN_MAX), new_open(AT_ONCE_MAX)
	bucket.quiet_till, bucket.flooded_till = 0, 0
end

-- without_node applies a bucket's fallback. Shadow mode refuses nothing.
local function without_node(bucket, own)
	if not bucket then return own.refuses and NO_NODE or PASS end
	if bucket.fallback == "pass" or own.is_shadow(bucket) then return PASS end
end

-- key_decision returns the node's decision on a request that a key limit may match, or nothing if the
-- proxy must decide alone.
local function key_decision(strict, holds, own)
	local request, now = own.describe(), own.clock()
	local id = identity(request, own)
	if kept[id] and now < kept[id].till then return kept[id] end
	local decision = ask_node(request, holds, own)
	if not decision then return strict and NO_NODE or nil end
	if not own.keys.uncached then keep(id, decision, now) end
	return decision
end

local open_without_bucket = new_open(OPEN_MAX)

-- ask_about_keys returns the decision on a request that only the node can decide, or nothing for a refusal by
-- its bucket, which may be nil. A distant owner of a key keeps many questions open, so their bound only
-- limits how many are held. A request that the proxy's own rules exempt, such as a health check, needs no node.
local function ask_about_keys(bucket, strict, exempt, own)
	if exempt then return ask_node(own.describe(), false, own) or PASS end
	local counter = enter(bucket and bucket.open_keys or open_without_bucket, own)
	local decision = key_decision(strict, counter ~= nil, own)
	leave(counter)
	return decision or without_node(bucket, own)
end

-- The node marks a refusal if it would refuse every request of the bucket, and says for how many seconds.
-- The proxy then asks nothing for that long, until quiet_till. For as long again, until flooded_till, it
-- asks about one request at a time, so that a flood's next refusal takes only one question.
local function set_quiet(bucket, till, own)
	bucket.quiet_till = till
	own.on_quiet(bucket)
end

-- note_flood reports whether a decision has that mark. The node may have charged another class than the
-- proxy chose, and that must not silence this one.
local function note_flood(bucket, decision, own)
	local seconds, key = (decision.flooded or ""):match "^(0%.%d+) (%S+)$"
	if key ~= key_of(bucket) then return false end
	local now = own.clock()
	bucket.flooded_till = now + 2 * tonumber(seconds)
	bucket.node_wait = tonumber(decision.headers["Retry-After"] or "")
	set_quiet(bucket, now + tonumber(seconds), own)
	return true
end

-- node_fails reports whether a question has failed, and no quota request has succeeded since.
local function node_fails(own) return failed_at ~= nil and own.polled_at() < failed_at + AGAIN end

-- await_turn returns the counter of a question, and whether the node must decide it at once. Such questions
-- end so soon that clients cannot block a class with requests that wait, or that they abandon. It returns
-- nothing if no turn comes in a second, or if the node fails or marks a flood meanwhile.
local function await_turn(bucket, own)
	local began, pause = own.clock(), PAUSE
	while true do
		local counter = enter(bucket.open, own)
		if counter or node_fails(own) or bucket.shadow then return counter, false end
		counter = pause == PAUSE_MAX and enter(bucket.open_at_once, own)
		if counter then return counter, true end
		if own.clock() > began + TIMEOUT or bucket.flooded_till > began then return nil end
		own.sleep(pause)
		pause = min(4 * pause, PAUSE_MAX)
	end
end

-- ask_for_token returns the decision on a request that has found no token, or nothing for a refusal by its bucket.
local function ask_for_token(bucket, now, own)
	if now < bucket.quiet_till then return nil end
	local alone = now < bucket.flooded_till
	if alone then set_quiet(bucket, bucket.flooded_till, own) end
	local counter, at_once = await_turn(bucket, own)
	if not counter then -- a client must not get the fallback by opening many requests
		return (node_fails(own) or bucket.shadow) and without_node(bucket, own)
	end
	local request = own.describe()
	request.at_once = at_once
	local decision = ask_node(request, not (at_once or bucket.shadow), own)
	leave(counter)
	if not decision then return without_node(bucket, own) end
	if not bucket.needs_node then own.count_asked(bucket) end
	if not note_flood(bucket, decision, own) and alone then set_quiet(bucket, 0, own) end
	return decision.status == 200 and PASS or decision -- an admission looks like one from the quota
end
