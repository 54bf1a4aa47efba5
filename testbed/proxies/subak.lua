-- http-request lua.subak ADDRESS [HEADER...]
--
-- Asks Subak, through this HAProxy's listen section at ADDRESS,
-- whether the request may pass, and sets
--
--   txn.subak              200, 429, 403 or 400; not set when Subak did not answer
--   txn.subak_retry_after  with the next two: the headers of a 429
--   txn.subak_ratelimit
--   txn.subak_policy
--   txn.subak_cookie       the cookie for a visitor whom the backend clears
--
-- If Subak has a challenge or a refusal page for the client, the action sends it.
--
-- It has no loop and keeps nothing: timeouts, retries, health checks and the pool
-- of connections are HAProxy's, as its configuration says.

local fields = {
	["retry-after"] = "txn.subak_retry_after",
	["ratelimit"] = "txn.subak_ratelimit",
	["ratelimit-policy"] = "txn.subak_policy",
	["x-subak-set-cookie"] = "txn.subak_cookie",
}
local statuses = { [200] = true, [429] = true, [403] = true, [400] = true }

-- Not for Subak: they are about the client's connection or body, or would let
-- the client describe another request than its own.
local dropped = {
	["connection"] = true, ["keep-alive"] = true, ["te"] = true, ["trailer"] = true,
	["transfer-encoding"] = true, ["upgrade"] = true, ["proxy-connection"] = true,
	["content-length"] = true, ["expect"] = true,
	["x-forwarded-method"] = true, ["x-forwarded-uri"] = true, ["x-forwarded-host"] = true,
	["x-subak-host"] = true,
}

-- The page must fit in HAProxy's buffer of 16 kB. Otherwise the client gets the plain 429.
local function send_page(txn, address, token)
	local page = core.httpclient():get({ url = "http://subak/v1/check/page?" .. token, dst = address })
	if page == nil or page.status ~= 429 or #page.body > 14336 then
		return
	end
	local reply = txn:reply({ status = 429, body = page.body })
	for name, values in pairs(page.headers) do
		if not dropped[name] then
			reply:add_header(name, values[0])
		end
	end
	txn:done(reply)
end

core.register_action("subak", { "http-req" }, function(txn, address)
	local headers = {}
	for name, values in pairs(txn.http:req_get_headers()) do
		if not dropped[name] then
			headers[name] = {}
			for i = 0, #values do
				headers[name][i + 1] = values[i]
			end
		end
	end
	headers["x-original-method"] = { txn.sf:method() }
	headers["x-original-uri"] = { txn.sf:pathq() }
	headers["x-forwarded-for"] = { txn.sf:src() }
	headers["x-forwarded-proto"] = { txn.sf:ssl_fc() == "1" and "https" or "http" }

	local answer = core.httpclient():get({
		url = "http://subak/v1/check?page", dst = address, headers = headers,
	})
	if answer == nil or not statuses[answer.status] then
		return
	end
	txn:set_var("txn.subak", answer.status)
	for name, variable in pairs(fields) do
		local values = answer.headers and answer.headers[name]
		if values then
			txn:set_var(variable, values[0])
		end
	end
	local token = answer.headers and answer.headers["x-subak-page"]
	if token then
		send_page(txn, address, token[0])
	end
end, 1)
