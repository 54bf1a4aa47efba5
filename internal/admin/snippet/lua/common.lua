-- Subak's quotas: the proxy admits requests from token buckets that its node assigns, and asks the
-- node about the others.
-- `subak snippet` prints the configuration that loads this file.
--
-- This first part runs in LuaJIT and in Lua 5.3. Times are seconds of a clock that keeps
-- running while the process is stopped. A token is one request.

local min, max, floor = math.min, math.max, math.floor

local AGAIN = 0.25 -- seconds between quota requests, unless the node sets another interval
local TIMEOUT = 1 -- seconds, for a quota request
local PROBE_TIMEOUT = 0.5 -- seconds by which a node that hangs delays the polls at another
local RESPONSE_MAX = 8388608 -- bytes; enough for the 16,384 buckets that a request may have
local UNLIMITED = 1e9 -- tokens
local NAME_MAX, NAME_KEPT = 128, 64 -- bytes of a tenant's name, and of a longer one before its hash

-- Every browser's navigation has this Accept header.
local function is_browser(accept) return (accept or ""):find "^text/html,application/xhtml%+xml" ~= nil end

-- in_words writes a wait for a refused browser, rounded up as on the node's pages.
local function in_words(seconds)
	for _, unit in ipairs { { 86400, "days" }, { 3600, "hours" }, { 60, "minutes" }, { 1, "seconds" } } do
		if seconds >= 2 * unit[1] then return ("%d %s"):format(math.ceil(seconds / unit[1]), unit[2]) end
	end
	return "a second"
end

-- The state of a bucket has tokens as of the time `at`, and an assignment: rate and burst
-- until `till`. The tokens end with it.
local function begin(state, now)
	state.tokens, state.at, state.rate, state.burst, state.till = 0, now, 0, 0, now
	return state
end

local function earn(state, to)
	local at = max(state.at, to)
	state.tokens = at < state.till and min(state.burst, state.tokens + state.rate * (at - state.at)) or 0
	state.at = at
end

-- advance brings a bucket up to date. Used tokens count as taken at the last possible
-- moment, used_by: a bucket earns nothing for time in which it may have been full.
local function advance(state, now, used, used_by)
	earn(state, min(now, used_by))
	state.tokens = state.tokens - used
	earn(state, now)
end

-- assign puts a quota in force in a bucket that is up to date. It adds no tokens.
local function assign(state, quota)
	state.rate, state.burst, state.till = quota.rate, quota.burst, quota.till
	state.tokens = min(state.tokens, quota.burst)
end

-- A poll carries only the buckets that are in use. The node marks the quota of an idle bucket as
-- steady, and each response of the same session then renews it without listing it. A poll that
-- names no session is a full one: it has all buckets, and its response begins a new session. The
-- poll after a failure or a response of another session is a full one.
--
-- is_idle reports whether a bucket that has just got a steady quota may leave the polls. It must be
-- full, so that its tokens are ready for the next request without a refill.
local function is_idle(state, counts)
	return state.tokens >= state.burst and counts.admitted == 0 and counts.refused == 0
end

-- While a proxy repeats a refusal of its node, it repeats the Retry-After too.
local function retry_after(state, bucket)
	if bucket.node_wait and state.at < bucket.flooded_till then return bucket.node_wait end
	local rate = state.at < state.till and state.rate or 0
	return rate > 0 and min(60, max(1, math.ceil((1 - state.tokens) / rate))) or 1
end

local function random_name()
	local file = assert(io.open("/dev/urandom", "rb"))
	local bytes = file:read(8)
	file:close()
	return (("%02x"):rep(8):format(bytes:byte(1, 8)))
end

local function key_of(bucket)
	return ("%s/%s/%.0f"):format(bucket.budget, bucket.class, bucket.cost)
end

local function clear(counts)
	counts.admitted, counts.refused = 0, 0
	return counts
end

local function encode_counts(counts, cost)
	return ('"admitted":%.0f,"refused":%.0f'):format(counts.admitted * cost, counts.refused * cost)
end

local function escape(c) return ("\\u%04x"):format(c:byte()) end

-- The name false stands for all tenants that did not fit in the table.
local function encode_tenant(name, counts, cost)
	local who = name and '"name":"' .. name:gsub('[%c"\\]', escape) .. '"' or '"rest":true'
	return "{" .. who .. "," .. encode_counts(counts, cost) .. "}"
end

local function encode_bucket(bucket, counts, asked, tenants)
	return ('{"budget":"%s","class":"%s","cost":%.0f,%s%s,"asked":%.0f,"tenants":[%s]}'):format(bucket.budget, bucket.class, bucket.cost,
		bucket.got and ('"got":%.0f,'):format(bucket.got) or "", encode_counts(counts, bucket.cost), asked * bucket.cost, table.concat(tenants, ","))
end

local function number_in(object, field)
	local n = tonumber(object:match('"' .. field .. '":([^,}]+)') or "")
	if not (n and n >= 0 and n < 1e18) then error("the answer has no valid " .. field, 0) end
	return n
end

-- Lua patterns are enough to parse the JSON response: its objects are flat and its names have no escapes.
local function decode(body, sent)
	local answer = { number = number_in(body, "answer"), again = min(max(number_in(body, "again"), 0.02), 0.5), quotas = {} }
	answer.full = body:match '"full":"(.-)"'
	answer.session = body:find('"session":', 1, true) and number_in(body, "session")
	answer.renewed_till = body:find('"renew":', 1, true) and sent + min(number_in(body, "renew"), 10)
	for object in (body:match '"buckets":(%b[])' or error("the answer has no buckets", 0)):gmatch "%b{}" do
		local cost = max(1, number_in(object, "cost"))
		local quota = {
			rate = number_in(object, "rate") / cost,
			burst = min(number_in(object, "burst") / cost, UNLIMITED),
			till = sent + min(number_in(object, "ttl"), 10),
			number = answer.number,
			steady_in = object:find('"steady":true', 1, true) and answer.session,
		}
		if object:find '"shadow":true' then quota.rate, quota.burst, quota.shadow = UNLIMITED, UNLIMITED, true end
		answer.quotas[key_of { budget = object:match '"budget":"(.-)"', class = object:match '"class":"(.-)"', cost = cost }] = quota
	end
	return answer
end

local function must(result, why)
	return result or error(why or "the connection was closed", 0)
end

-- post sends one request on a connected socket. It raises an error if that fails. The digest of
-- keys lets the node notice a snippet that is out of date.
local function post(socket, path, kind, keys, body)
	must(socket:send(("POST %s HTTP/1.1\r\nHost: subak\r\nContent-Type: %s\r\nX-Subak-Keys: %s\r\nContent-Length: %d\r\n\r\n"):format(
		path, kind, keys and keys.digest or "", #body) .. body))
	local status, headers, length = must(socket:receive "*l"):match "^HTTP/1%.%d (%d+)", {}, nil
	repeat
		local line = must(socket:receive "*l")
		local name, value = line:match "^([^:]+): *(.*)"
		if name and name:find "^%l" then name = name:gsub("%f[%a]%l", string.upper) end -- HAProxy relays names in lower case
		if name then headers[name] = value end
		length = length or tonumber(line:lower():match "^content%-length: *(%d+)" or "")
	until line == ""
	return tonumber(status or ""), headers, length and length > 0 and must(socket:receive(min(length, RESPONSE_MAX))) or ""
end

local function unexpected(status, body)
	if status == 404 then body = "set quota: {enabled: true} on the node's listener" end
	error(("status %s: %s"):format(tostring(status), body:sub(1, 200):match "[^%c]*"), 0)
end

-- exchange reports usage to a node and returns the new quotas.
local function exchange(socket, question, settings)
	local optional = (question.more and '"more":true,' or "") .. (question.session and ('"session":%.0f,'):format(question.session) or "")
	local status, _, body = post(socket, "/v1/quota?asks" .. (settings.key_query or ""), "application/json", settings.keys,
		('{"holder":"%s","got":%.0f,"last":%s,%s"buckets":[%s]}'):format(
			question.holder, question.got, tostring(question.last or false), optional, table.concat(question.buckets, ",")))
	return status == 200 and decode(body, question.sent) or unexpected(status, body)
end

-- nodes_of lists the proxy's own node, and then the others, which it reaches through a listener of its own.
local function nodes_of(settings)
	local nodes = { { host = settings.host, port = settings.port, name = ("%s:%d"):format(settings.host, settings.port) } }
	for i, node in ipairs(settings.others or {}) do nodes[i + 1] = node end
	for _, node in ipairs(nodes) do node.silent_till = 0 end
	return nodes
end

-- probe succeeds if a node would assign quotas. It has no buckets, so that its failure loses no counts.
local function probe(socket, settings)
	return exchange(socket, { holder = "probe", got = 0, sent = 0, buckets = {} }, settings)
end

-- after_poll returns the number of the node for the next poll, and the pause before it. answer is false if the poll
-- at node number `at` has failed. own_responds probes the proxy's own node.
local function after_poll(nodes, at, answer, own_responds)
	if not answer then return at % #nodes + 1, at < #nodes and 0.02 or AGAIN end
	return at > 1 and own_responds() and 1 or at, answer.again
end

-- report logs the outcome of a quota request when it changes.
local function report(node, ok, answer, log)
	local problem = not ok and tostring(answer) or nil
	for _, bucket in ipairs(ok and answer.asked or {}) do
		if not answer.quotas[key_of(bucket)] then
			problem = answer.full or ("it has no class %s/%s; run subak snippet again"):format(bucket.budget, bucket.class)
		end
	end
	if problem == node.poll_problem then return end
	node.poll_problem = problem
	log(problem and "subak: no quota from the node at " .. node.name .. ": " .. problem or "subak: the node at " .. node.name .. " assigns quotas again")
end
