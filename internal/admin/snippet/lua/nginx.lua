-- nginx. The buckets are in shared memory, which a reload keeps. A request takes its token
-- from a counter there with one atomic step. Every few milliseconds a worker locks the
-- bucket and refills that counter. Worker 0 requests quotas from the node.
--
-- A bucket with a steady quota has the number of its session in shared memory. The number is
-- positive while the bucket is left out of the polls. The first refill for a request negates it,
-- and adds the bucket to the list "used", from which worker 0 returns it to the polls.
--
-- A location calls pass, or a server calls limit.

assert(ffi.os == "Linux", "subak: quotas need Linux; use forward-auth elsewhere")
ffi.cdef 'int subak_clock_gettime(int clock, long *time) asm("clock_gettime");'

local GAP_MIN, GAP_MAX = 0.001, 0.02 -- between a worker's refills of a busy bucket
local LOCK_TTL = 3 -- frees the lock of a worker that has crashed
local IDLE_MS, SOCKETS_MAX = 30000, 64 -- for the idle connections of a worker to the node
local CLOCK_BOOTTIME = 7
local AT_ENTRANCE = "entrance" -- in $subak_decided

-- This struct survives a reload in shared memory. If its fields change, rename its key too.
local State = ffi.typeof "struct { double tokens, at, rate, burst, till, due, offered, admitted, refused, unused; }"
local STATE_SIZE = ffi.sizeof(State)

local shared, usage = ngx.shared.subak, ngx.shared.subak_usage
local timespec, state = ffi.new "long[2]", State()
local settings, classify, names_max
local by_key, counted = {}, {} -- the buckets, and the set of those for which this worker may have counts

local function clock()
	C.subak_clock_gettime(CLOCK_BOOTTIME, timespec)
	return tonumber(timespec[0]) + tonumber(timespec[1]) * 1e-9
end

-- renew applies the latest renewal to the state of a bucket whose quota is steady.
local function renew(bucket, polling)
	local steady_in = shared:get(bucket.steady)
	if not steady_in or steady_in == 0 then return end
	local till = shared:get "renewed" -- before "session", or it could be that of a later session
	if math.abs(steady_in) == shared:get "session" then state.till = max(state.till, till) end
	if steady_in > 0 and (polling or shared:rpush("used", bucket.left)) then shared:safe_set(bucket.steady, -steady_in) end
end

-- refill also adds this worker's counts to the shared ones, and lets change edit the state.
-- It returns false if another worker has the lock.
local function refill(bucket, change)
	if not shared:safe_add(bucket.lock, true, LOCK_TTL) then return false end
	ffi.copy(state, shared:get(bucket.state), STATE_SIZE)
	renew(bucket, change ~= nil)
	local left = shared:get(bucket.left)
	advance(state, clock(), state.offered - left, max(state.due, (shared:get(bucket.late))))
	state.admitted, state.refused = state.admitted + bucket.admitted, state.refused + bucket.refused
	clear(bucket)
	if change then change(state) end
	bucket.shadow = state.rate == UNLIMITED
	bucket.has_quota = state.at < state.till and not (bucket.shadow or bucket.needs_node)
	state.offered, bucket.wait = floor(state.tokens), retry_after(state, bucket)
	bucket.due = state.at + (state.rate > 0 and min(max(state.burst / state.rate / 50, GAP_MIN), GAP_MAX) or GAP_MIN)
	state.due = max(state.due, bucket.due) -- no worker takes a token later without a refill
	shared:incr(bucket.left, state.offered - left)
	shared:safe_set(bucket.state, ffi.string(state, STATE_SIZE))
	shared:delete(bucket.lock)
	return true
end

local function refill_if_due(bucket, now)
	if now >= bucket.due and not refill(bucket) then
		bucket.due = now + GAP_MIN
		shared:safe_set(bucket.late, bucket.due)
	end
end

local function take(bucket)
	if shared:incr(bucket.left, -1) >= 0 then
		bucket.admitted = bucket.admitted + 1
		return true
	end
	shared:incr(bucket.left, 1)
	return false
end

local function hex(byte) return ("%02X"):format(byte:byte()) end

-- embedded returns the IPv4 address in an address of NAT64, 6to4 or Teredo, as the node does.
local function embedded(bytes)
	if #bytes ~= 16 then return nil end
	local teredo = bytes:match "^ \1%z%z........(....)"
	if teredo then return (teredo:gsub(".", function(byte) return string.char(255 - byte:byte()) end)) end
	return bytes:match "^%z\100\255\155%z%z%z%z%z%z%z%z(....)" or bytes:match "^%z\100\255\155%z\1..%z%z%z%z(....)" or bytes:match "^ \2(....)"
end

-- tenant_name names an IPv6 client by its first 64 bits, spelled as the node does.
local function tenant_name(source)
	if source ~= "client" then
		local name = header(source)
		if type(name) ~= "string" then return "" end -- missing or repeated
		return #name <= NAME_MAX and name or name:sub(1, NAME_KEPT) .. "~" .. ngx.sha1_bin(name):gsub(".", hex)
	end
	local bytes = client_address()
	bytes = embedded(bytes) or bytes
	if #bytes == 4 then return ("%d.%d.%d.%d"):format(bytes:byte(1, 4)) end
	if #bytes ~= 16 then return "" end
	local groups = {}
	for i = 1, 4 do groups[i] = ("%x"):format(bytes:byte(2 * i - 1) * 256 + bytes:byte(2 * i)) end
	while groups[#groups] == "0" do groups[#groups] = nil end
	return table.concat(groups, ":") .. "::"
end

local function count_admitted(bucket, name)
	if not bucket.tenants[name] and bucket.names >= names_max then name = false end
	local counts = bucket.tenants[name]
	if not counts then
		counts = clear {}
		bucket.tenants[name], bucket.names = counts, bucket.names + 1
	end
	counts.admitted = counts.admitted + 1
end

local function refuse_by(bucket)
	bucket.refused, counted[bucket] = bucket.refused + 1, true
	for name, value in pairs(settings.refusal(bucket.name, bucket.wait)) do ngx.header[name] = value end
end

local M = {}

local own = { name = "nginx", clock = clock, sleep = ngx.sleep }

function own.log(text) ngx.log(ngx.ERR, text) end

function own.polled_at() return shared:get "polled" or 0 end

function own.on_quiet(bucket) bucket.due = 0 end -- the next refill computes Retry-After anew

function own.count_asked(bucket) shared:incr(bucket.asked, 1) end

function own.is_shadow(bucket)
	refill_if_due(bucket, clock())
	return bucket.shadow
end

function own.polling() return min(shared:get "node" or 1, #own.nodes) end -- a reload may have shortened the list

local function with_socket(node, timeout, use)
	local socket = ngx.socket.tcp()
	socket:settimeout(timeout * 1000)
	must(socket:connect(node.host, node.port))
	local ok, result = pcall(use, socket)
	if not ok then
		socket:close() -- or a node that hangs would later take the question for open
		error(result, 0)
	end
	socket:setkeepalive(IDLE_MS, SOCKETS_MAX)
	return result
end

function own.with_socket(node, use) return with_socket(node, ASK_TIMEOUT, use) end

own.describe = describe

local with_error_page = setmetatable({ has_error_page = true }, { __index = own })

-- is_decided reports whether limit has seen the request, which nginx has since redirected, or whose
-- subrequest this is. Not every redirect follows a decision: error_page also redirects a request that nginx has
-- rejected while reading it.
local function is_decided()
	return is_internal() and (var.subak_decided ~= "" or ngx.is_subrequest)
end

-- respond ends the request. It bypasses error_page, which would handle a request that has passed no access check.
local function respond(status, body)
	ngx.req.discard_body()
	if is_behind_cache() then ngx.header.x_accel_expires = 0 end -- for a cache that ignores Cache-Control
	ngx.status, ngx.header.content_length = status, #body
	ngx.print(body)
	return ngx.exit(ngx.HTTP_OK) -- keeps the status set above
end

local function admit(decision)
	if decision.cookie then var.subak_cookie = decision.cookie end
	-- A cache would show this client's remaining quota to others.
	if is_behind_cache() and (var.request_method == "GET" or var.request_method == "HEAD") then return end
	local lines = {}
	for name, value in pairs(decision.headers) do
		ngx.header[name] = value
		if name:lower():find "ratelimit" then lines[#lines + 1] = name:lower() .. ":" .. value .. "\n" end
	end
	var.subak_fields = table.concat(lines) -- for tell; unlike ngx.ctx, a variable survives an internal redirect
end

local function obey(decision, page)
	if decision == PASS then return end
	if decision.status == 200 then return admit(decision) end
	for name, value in pairs(decision.headers) do ngx.header[name] = value end
	local is_page = (decision.headers["Content-Type"] or ""):find "^text/html"
	if is_page or not page then return respond(decision.status, decision.body) end
	ngx.header.content_type = nil
	return ngx.exit(decision.status)
end

-- tell may be called in header_filter_by_lua_block. nginx has then added the backend's quota fields to
-- those of the node, and tell keeps the tighter ones.
function M.tell()
	local ours, theirs = {}, {}
	for name, value in (var.subak_fields or ""):gmatch "([^:]+):([^\n]*)\n" do ours[name] = { value } end
	if not next(ours) then return end
	for name, values in pairs(ngx.resp.get_headers(0)) do
		values = type(values) == "table" and values or { values }
		if ours[name] and ours[name][1] == values[1] then table.remove(values, 1) end
		theirs[name] = values[1] and values
	end
	local replaced = choose_fields(ours, ngx.status, theirs)
	if replaced and #replaced == 0 then return end
	for _, name in ipairs(replaced or {}) do ngx.header[name] = nil end
	for name, value in pairs(ours) do ngx.header[name] = replaced and value or theirs[name] end
end

-- malformed first looks for the bytes that such a target must have, which is faster than the
-- pattern. nginx itself refuses control characters.
local function malformed(target)
	local odd = target:find("%", 1, true) or target:find(";", 1, true) or target:find("\\", 1, true) or target:find("#", 1, true)
	return odd and settings.malformed and find(target, settings.malformed, "jo")
end

local valid_sent, valid_for -- the latest Host header that was valid, and its host

-- malformed_host also refuses a Host header that differs from the host of an absolute target. The
-- rules match the target's host, but the origin may get the header.
local function malformed_host()
	local sent = settings.valid_host and original.http_host()
	if not sent then return false end
	local host = original.host()
	if sent == valid_sent and host == valid_for then return false end
	if not find(sent, settings.valid_host, "jo") then return true end
	if sent ~= host and sent:lower():gsub(":%d*$", ""):gsub("%.$", "") ~= host then return true end
	valid_sent, valid_for = sent, host
	return false
end

local TEXTS = { [400] = "Bad Request\n", [403] = "Forbidden\n", [429] = "Too Many Requests\n" }

local function reject(status, page, html)
	if page then return ngx.exit(status) end
	ngx.header.content_type = html and "text/html" or "text/plain"
	return respond(status, html or TEXTS[status])
end

-- admit_or_end returns only if the request is admitted. With page, refusals go to the site's error pages, unless
-- the node has a page for them.
local function admit_or_end(page)
	if malformed(original.request_uri()) or malformed_host() then return reject(400, page) end
	local number, source = classify(as_sent, M)
	local bucket, decision = settings.buckets[number], nil
	local asks, strict, despite_exemption
	if settings.keys then asks, strict, despite_exemption = settings.asks(as_sent, M) end
	if asks and (despite_exemption or source ~= "exempt") then
		decision = ask_about_keys(bucket, strict, source == "exempt", page and with_error_page or own)
		if decision == PASS and number == "deny" then return reject(403, page) end
	elseif bucket then
		local now = clock()
		counted[bucket] = true
		refill_if_due(bucket, now)
		if bucket.has_quota and take(bucket) then
			if source and bucket.usage then count_admitted(bucket, tenant_name(source)) end
			return
		end
		decision = ask_for_token(bucket, now, page and with_error_page or own)
	elseif number == "deny" then
		return reject(403, page)
	else
		return
	end
	if decision then return obey(decision, page) end
	refuse_by(bucket)
	return reject(429, page, settings.page and is_browser(var.http_accept) and settings.page(in_words(bucket.wait)))
end

-- limit decides each request of a server once. Its argument is nothing or "error_page".
function M.limit(page)
	if is_decided() then return end
	var.subak_decided = AT_ENTRANCE
	return admit_or_end(page)
end

-- pass is the content handler of a location, and so runs after all of its access checks. It sends admitted
-- requests to a named location. After an internal redirect, a request pays again only if it has been to the
-- origin meanwhile, which lengthens $upstream_addr. A subrequest shares its parent's variables, and always pays.
function M.pass(location, page)
	local mark, paid_for = var.subak_decided, "after " .. (var.upstream_addr or "")
	if mark ~= AT_ENTRANCE and (mark ~= paid_for or ngx.is_subrequest) then
		admit_or_end(page)
		var.subak_decided = paid_for
	end
	return ngx.exec(location)
end

-- matches, header_matches and client_between are for the rules.
function M.matches(text, pattern)
	return text ~= nil and find(text, pattern, "jo") ~= nil
end

-- Every value must match, or a client could add one beside that of a trusted proxy.
function M.header_matches(variable, pattern)
	local values = header(variable)
	if type(values) ~= "table" then return M.matches(values, pattern) end
	for _, value in ipairs(values) do
		if not M.matches(value, pattern) then return false end
	end
	return true
end

function M.client_between(first, last)
	local bytes = client_address()
	return #bytes == #first and first <= bytes and bytes <= last
end

-- flush moves this worker's counts to shared memory, for worker 0 to report.
local function flush()
	for bucket in pairs(counted) do
		if bucket.names > 0 then
			local list = {}
			for name, counts in pairs(bucket.tenants) do list[#list + 1] = encode_tenant(name, counts, bucket.cost) end
			if usage:rpush(bucket.left, table.concat(list, ",")) then bucket.tenants, bucket.names = {}, 0 end
		end
		if refill(bucket) and bucket.names == 0 then counted[bucket] = nil end
	end
end

local function edit(bucket, change)
	while not refill(bucket, change) do ngx.sleep(0.001) end
end

local session -- that of worker 0's next poll, or nil for a full poll
local polled = {} -- the set of buckets for that poll

local function next_buckets()
	for _ = 1, shared:llen "used" or 0 do
		local bucket = by_key[shared:lpop "used"]
		if bucket then polled[bucket] = true end
	end
	if not session then return settings.buckets end
	local list = {}
	for bucket in pairs(polled) do list[#list + 1] = bucket end
	return list
end

-- enforce puts a quota in force, and decides whether the next poll has its bucket.
local function enforce(bucket, quota)
	edit(bucket, function(counts)
		assign(state, quota)
		local idle = session and quota.steady_in == session and is_idle(state, counts)
		if shared:safe_set(bucket.steady, idle and session or 0) and idle then polled[bucket] = nil else polled[bucket] = true end
	end)
end

-- follow applies a response. The renewal comes after the quotas, because it must not apply to a
-- bucket whose quota the response replaces.
local function follow(answer)
	for _, bucket in ipairs(answer.asked) do polled[bucket] = true end
	for key, quota in pairs(answer.quotas) do
		if by_key[key] then enforce(by_key[key], quota) end
	end
	if session and session ~= answer.session then
		session = nil
	elseif session then
		if answer.renewed_till then shared:safe_set("renewed", answer.renewed_till) end
	elseif answer.session and shared:safe_set("renewed", 0) and shared:safe_set("session", answer.session) then
		session = answer.session
	end
end

local function ask(node)
	local asked = next_buckets()
	local question = { holder = shared:get "holder", got = shared:get "got" or 0, session = session or 0, sent = clock(), buckets = {} }
	for i, bucket in ipairs(asked) do
		local tenants, questions = {}, shared:get(bucket.asked) or 0
		shared:incr(bucket.asked, -questions)
		for j = 1, bucket.usage and usage:llen(bucket.left) or 0 do tenants[j] = usage:lpop(bucket.left) end
		edit(bucket, function(counts)
			question.buckets[i] = encode_bucket(bucket, counts, questions, tenants)
			clear(counts)
		end)
	end
	local answer = with_socket(node, TIMEOUT, function(socket) return exchange(socket, question, settings) end)
	shared:safe_set("polled", clock())
	answer.asked = asked
	follow(answer)
	shared:safe_set("got", answer.number) -- last, because it acknowledges that all quotas are in force
	return answer
end

local function own_responds()
	return (pcall(with_socket, own.nodes[1], PROBE_TIMEOUT, function(socket) return probe(socket, settings) end))
end

-- poll returns the time until the next quota request. It locks, because the old and the new
-- worker 0 overlap in a reload.
local function poll()
	if not shared:safe_add("asking", true, LOCK_TTL) then return AGAIN end
	local at = own.polling()
	local ok, answer = pcall(ask, own.nodes[at])
	shared:delete "asking"
	report(own.nodes[at], ok, answer, own.log)
	local next_node, pause = after_poll(own.nodes, at, ok and answer, own_responds)
	if not ok or next_node ~= at then session = nil end
	shared:safe_set("node", next_node)
	return pause
end

-- start belongs in init_worker_by_lua_block.
function M.start(given)
	assert(given.header_names, "subak: the snippet is too old for this module; run subak snippet nginx again")
	settings, classify, header_names = given, given.classify, given.header_names
	names_max = max(100, 2000 / ngx.worker.count())
	own.keys, own.nodes, own.refuses = settings.keys, nodes_of(settings), settings.refuses
	shared:safe_add("holder", random_name())
	shared:safe_add("polled", clock())
	for _, bucket in ipairs(settings.buckets) do
		clear(bucket)
		local key = key_of(bucket)
		bucket.left, bucket.state, bucket.lock, bucket.late = key, key .. " state", key .. " lock", key .. " late"
		bucket.name, bucket.due, bucket.wait, bucket.tenants, bucket.names = bucket.budget .. "/" .. bucket.class, 0, 1, {}, 0
		bucket.steady, by_key[key] = key .. " idle", bucket
		bucket.asked = key .. " ask"
		bucket.needs_node = bucket.needs_node or bucket.limit or bucket.named -- a snippet may list the tenants' limits instead
		prepare_questions(bucket)
		shared:safe_add(bucket.asked, 0)
		shared:safe_add(bucket.left, 0)
		shared:safe_add(bucket.late, 0)
		shared:safe_add(bucket.state, ffi.string(begin(State(), clock()), STATE_SIZE))
	end
	package.loaded.subak = M
	assert(ngx.timer.every(AGAIN, flush))
	if ngx.worker.id() ~= 0 then return end
	-- A repeating timer, because a chain of single ones would end if nginx dropped one.
	local due = 0
	local function tick(exiting)
		if exiting or clock() < due then return end
		due = clock() + LOCK_TTL
		due = poll() + clock() - 0.025
	end
	assert(ngx.timer.at(0, tick))
	assert(ngx.timer.every(0.05, tick))
end

return M
