//go:build linux && frontends

package frontends

import (
	"slices"
	"time"
)

// The addresses from which the wishes' requests come. All belong to the test's own machine.
const (
	visitorNetwork = "198.51.100.0/24"
	visitor        = "198.51.100.1"
	neighbour      = "198.51.100.2"
	visitors       = "198.51.100.#"

	privateNetwork = "10.0.0.0/24"
	balancer       = "10.0.0.5"
	office         = "10.0.0.7"

	cdnNetwork = "203.0.113.0/24"
	cdn        = "203.0.113.1"
)

// The budget of 100/s that init writes has an empty bucket when the node starts. A large one is full at once.
const (
	largeBudget = " --limit 1000000/s"
	perClient   = "--job per-client --each 3/hour" + largeBudget
	perKey      = "--job per-key --each 5/hour"
)

func atProxies() []string { return []string{"nginx", "auth-request", "haproxy", "caddy", "traefik"} }

// atListeners are the frontends for which the file has a listener.
func atListeners() []string { return append(atProxies(), "subak") }

// eachClient returns a limit of three requests for each address, with further fields.
func eachClient(fields string) []string {
	return []string{"{name: wish, per: {client: true}, limit: 3/hour, " + fields + "}"}
}

// each returns a limit of three requests for each key that the fields select.
func each(fields string) []string { return []string{"{name: wish, limit: 3/hour, " + fields + "}"} }

func with(headers ...string) []string { return headers }

// wishes are taken from the questions that users of nginx, Traefik, Kong, Express and Django ask most often.
func wishes() []wish {
	return slices.Concat(wishesForKeys(), wishesForAddresses(), wishesForRequests(), wishesForExceptions(), wishesForAmounts(), wishesForResponses())
}

// wishesForKeys say whose requests are counted together.
func wishesForKeys() []wish {
	return []wish{{
		name: "address", words: "a limit for each address",
		limits: each("per: {client: true}"),
		mistakes: []mistake{
			{wrong: "ip", right: "{client: true}"},
			{wrong: "$binary_remote_addr", right: "{client: true}"},
			{wrong: "{header: X-Forwarded-For}", right: "{client: true}"},
		},
		visits: []visit{{send: 6, headers: with("X-Forwarded-For: 192.0.2.#"), served: 3}, {send: 6, from: visitors, served: 6}},
	}, {
		name: "header", words: "a limit for each API key",
		limits:   each("per: {header: X-Api-Key}"),
		mistakes: []mistake{{wrong: "$http_x_api_key", right: "X-Api-Key"}, {wrong: "HTTP_X_API_KEY", right: "X-Api-Key"}},
		visits:   []visit{{send: 6, headers: with("X-Api-Key: k#"), served: 6}, {send: 6, from: visitors, headers: with("X-Api-Key: k"), served: 3}},
	}, {
		name: "parameter", words: "a limit for each key in the URL",
		limits:   each("per: {query: key}"),
		mistakes: []mistake{{wrong: "query: $arg_key", right: "query: key"}},
		visits:   []visit{{send: 6, request: "GET /?key=k#", served: 6}, {send: 6, request: "GET /?page=#&key=k", served: 3}},
	}, {
		name: "browsers", words: "a limit for each API key, whose customers call from browsers",
		init: perKey,
		visits: []visit{
			{send: 12, from: visitors, request: "OPTIONS /", headers: with("Origin: https://app.example", "Access-Control-Request-Method: GET"), served: 12},
			{send: 12, from: visitors, headers: with("Origin: https://app.example", "X-Api-Key: k#"), served: 12},
			{send: 8, headers: with("X-Api-Key: k"), served: 5},
		},
	}, {
		name: "anonymous", words: "users by token, others by address",
		limits: []string{
			`{name: users, per: {header: Authorization}, limit: 4/hour, match: {header: {Authorization: "*"}}}`,
			"{name: others, per: {client: true}, limit: 2/hour, match: {without_header: [Authorization]}}",
		},
		mistakes: []mistake{
			{wrong: "", right: `, match: {header: {Authorization: "*"}}`, says: `Authorization: "*"`},
			{wrong: `header: {Authorization: ""}`, right: "without_header: [Authorization]", says: "without_header"},
		},
		visits: []visit{{send: 6, from: visitors, served: 6}, {send: 6, served: 2}, {send: 6, headers: with("Authorization: Bearer t"), served: 4}},
	}, {
		name: "session", words: "sessions by cookie, others by address",
		limits: []string{
			`{name: sessions, per: {cookie: sid}, limit: 4/hour, match: {cookie: {sid: "*"}}}`,
			`{name: others, per: {client: true}, limit: 2/hour, match: {except: {cookie: {sid: "*"}}}}`,
			"{name: all, per: {client: true}, limit: 10/hour}",
		},
		mistakes: []mistake{{wrong: "cookie: $cookie_sid", right: "cookie: sid"}},
		visits: []visit{
			{send: 6, from: visitors, served: 6},
			{send: 6, served: 2},
			{send: 6, headers: with("Cookie: theme=#; sid=s"), served: 4},
			{send: 12, from: neighbour, headers: with("Cookie: sid=invented-#"), served: 10},
		},
	}, {
		name: "each-path", words: "a count for each address on each path",
		limits: each("per: [{client: true}, {path: true}]"),
		visits: []visit{{send: 6, request: "GET /a?page=#", served: 3}, {send: 6, request: "GET /b", served: 3}, {send: 1, from: neighbour, request: "GET /a", served: 1}},
	}, {
		name: "each-host", words: "a limit for each site, whoever visits it",
		limits: each("per: {host: true}"),
		visits: []visit{{send: 6, from: visitors, headers: with("Host: a.example"), served: 3}, {send: 6, headers: with("Host: b#.example"), served: 6}},
	}, {
		name: "each-network", words: "a limit for a crawler that changes its address",
		limits: each("per: {client: true, ipv4_prefix: 24}"),
		visits: []visit{{send: 6, from: visitors, served: 3}, {send: 1, from: office, served: 1}},
	}, {
		name: "form-field", words: "a limit for each user name in a login form",
		limits:   each("per: {client: true}"),
		mistakes: []mistake{{wrong: "{post: username}", right: "{client: true}", says: "limit_api"}},
		at:       []string{"subak"},
	}}
}

// wishesForAddresses have another proxy in front of the frontend. The settings are those that the node advises.
func wishesForAddresses() []wish {
	trusting := func(peer string) []string {
		return []string{"trusted_hops: auto", "trusted_peers: [" + peer + "/32, 127.0.0.1/32]"}
	}
	settingsFor := func(peer string) map[string]setting {
		realIP := setting{name: "real_ip_recursive on", proxy: []fileEdit{
			{"site.conf", "reuseport;", "reuseport; set_real_ip_from " + peer + "; real_ip_header X-Forwarded-For; real_ip_recursive on;"},
		}}
		const setSource = "http-request set-src req.hdr_ip(x-forwarded-for,-1) if { src "
		return map[string]setting{
			"subak":        {name: "trusted_hops: auto", listener: trusting(peer)},
			"nginx":        realIP,
			"auth-request": realIP,
			"haproxy":      {name: setSource, proxy: []fileEdit{{"haproxy.cfg", "frontend web\n", "frontend web\n    " + setSource + peer + " }\n"}}},
			"caddy": {name: "trusted_proxies", listener: trusting(peer), proxy: []fileEdit{
				{"subak.caddy", "method GET\n", "method GET\ntrusted_proxies " + peer + "\n"}, // Caddy 2.6 has no such global option
			}},
			"traefik": {name: "forwardedHeaders.trustedIPs", listener: trusting(peer), proxy: []fileEdit{
				{"traefik.yaml", "asDefault: true", "asDefault: true, forwardedHeaders: {trustedIPs: [" + peer + "]}"},
			}},
		}
	}
	// The node wants nearly all requests to come through the proxy, so these outnumber those that showed it ready.
	const crowd = 40
	// Traefik drops an untrusted peer's X-Forwarded-For, so its node can only notice the second header.
	throughBalancer := visit{send: crowd, from: balancer, headers: with("X-Forwarded-For: 192.0.2.#", "X-Client-IP: 192.0.2.#"), served: crowd}
	return []wish{{
		name: "balancer", words: "each address behind a load balancer",
		at: atListeners(), alarm: "untrusted-proxy",
		settings: settingsFor(balancer),
		visits: []visit{
			throughBalancer,
			{send: 6, from: balancer, headers: with("X-Forwarded-For: 192.0.2.#, 192.0.2.1"), served: 3},
			{send: 6, headers: with("X-Forwarded-For: 192.0.2.#"), served: 3},
		},
	}, {
		// These settings are in Envoy and in the program, so the test ends with the advice.
		name: "balancer-advice", words: "to learn that my visitors share the balancer's count",
		at: []string{"envoy", "httplimit"}, alarm: "untrusted-proxy",
		settings: map[string]setting{"envoy": {name: "xff_num_trusted_hops"}, "httplimit": {name: "TrustedHops"}},
		visits:   []visit{{send: 12, from: balancer, headers: throughBalancer.headers, served: 3}},
	}, {
		name: "trusted-balancer", words: "to trust my balancer by listing it, as in nginx and Traefik",
		at:       []string{"subak"},
		listener: trusting(balancer),
		mistakes: []mistake{{wrong: "", right: "trusted_hops: auto", says: "trusted_hops"}},
		visits:   []visit{throughBalancer},
	}, {
		name: "cdn", words: "each address behind a CDN",
		at: atListeners(), alarm: cdn + " may be a proxy",
		limits:   each("per: {client: true}"),
		settings: settingsFor(cdn),
		mistakes: []mistake{{wrong: "{header: CF-Connecting-IP}", right: "{client: true}"}},
		visits: []visit{
			{send: crowd, from: cdn, headers: with("X-Forwarded-For: 192.0.2.#", "CF-Connecting-IP: 192.0.2.#"), served: crowd},
			{send: 6, from: cdn, headers: with("X-Forwarded-For: 192.0.2.#, 192.0.2.1", "CF-Connecting-IP: 192.0.2.1"), served: 3},
			{send: 6, headers: with("X-Forwarded-For: 192.0.2.#", "CF-Connecting-IP: 192.0.2.#"), served: 3},
		},
	}}
}

// wishesForRequests say which requests are counted.
func wishesForRequests() []wish {
	const crawler = "User-Agent: Mozilla/5.0 (compatible; Googlebot/2.1)"
	return []wish{{
		name: "prefix", words: "everything under a path",
		limits:   eachClient("match: {path: /api/*}"),
		mistakes: []mistake{{wrong: "/api/", right: "/api/*"}, {wrong: "'^/api/.*'", right: "/api/*"}},
		visits:   []visit{{send: 8, request: "GET /api/items/#", served: 3}, {send: 6, request: "GET /about", served: 6}},
	}, {
		name: "traefik-rule", words: "to limit the requests of a rule of Traefik",
		limits:   eachClient("match: {path: /api*}"),
		mistakes: []mistake{{wrong: "'PathPrefix(`/api`)'", right: "/api*"}},
		visits:   []visit{{send: 2, request: "GET /api/items", served: 2}, {send: 4, request: "GET /api-v2", served: 1}},
	}, {
		name: "route", words: "to limit a route with a parameter",
		limits: eachClient("match: {path: /users/*}"),
		mistakes: []mistake{
			{wrong: "'/users/<int:id>'", right: "/users/*"},
			{wrong: "'/users/:id'", right: "/users/*"},
			{wrong: "'/users/{id}'", right: "/users/*"},
		},
		visits: []visit{{send: 8, request: "GET /users/#", served: 3}},
	}, {
		name: "login", words: "to limit the posts to a login form",
		limits: eachClient("match: {method: [POST], path: /login}"),
		mistakes: []mistake{
			{wrong: "path: POST /login", right: "method: [POST], path: /login"},
			{wrong: "path: = /login", right: "path: /login"},
			{wrong: "POST", right: "[POST]", says: "["},
		},
		visits: []visit{{send: 6, request: "POST /login", served: 3}, {send: 1, request: "POST /login/?next=/", served: 0}, {send: 6, request: "GET /login", served: 6}},
	}, {
		name: "extension", words: "to limit PHP scripts",
		limits:   eachClient(`match: {path: "*.php"}`),
		mistakes: []mistake{{wrong: `'~ \.php$'`, right: `"*.php"`, says: "*.php"}},
		visits:   []visit{{send: 6, request: "GET /shop/#.php?a=1", served: 3}, {send: 6, request: "GET /logo.png", served: 6}},
	}, {
		name: "escape", words: "to limit a path that I copied from a log",
		limits:   eachClient("match: {path: /café}"),
		mistakes: []mistake{{wrong: "/caf%C3%A9", right: "/café"}},
		visits:   []visit{{send: 6, request: "GET /caf%C3%A9", served: 3}},
	}, {
		name: "paths", words: "one count for several paths",
		limits: eachClient("match: [{path: /a}, {path: /b}]"),
		mistakes: []mistake{
			{wrong: "{path: [/a, /b]}", right: "[{path: /a}, {path: /b}]"},
			{wrong: "{path: '/a,/b'}", right: "[{path: /a}, {path: /b}]"},
		},
		visits: []visit{{send: 2, request: "GET /a", served: 2}, {send: 4, request: "GET /b", served: 1}, {send: 4, request: "GET /c", served: 4}},
	}, {
		name: "writes", words: "only writes",
		limits:   eachClient("match: {method: [POST, PUT, PATCH, DELETE]}"),
		mistakes: []mistake{{wrong: "[UNSAFE]", right: "[POST, PUT, PATCH, DELETE]"}},
		visits:   []visit{{send: 2, request: "POST /", served: 2}, {send: 4, request: "DELETE /", served: 1}, {send: 6, served: 6}},
	}, {
		name: "search", words: "to limit only searches",
		limits:   eachClient(`match: {query: {s: "*"}}`),
		mistakes: []mistake{{wrong: `path: "/?s=*"`, right: `query: {s: "*"}`, says: "query"}},
		visits:   []visit{{send: 6, request: "GET /?s=word#", served: 3}, {send: 6, request: "GET /?page=#", served: 6}},
	}, {
		name: "crawlers", words: "to slow down a crawler",
		limits:   eachClient(`match: {header: {User-Agent: "*Googlebot*"}}`),
		mistakes: []mistake{{wrong: "~*(Googlebot|bingbot)", right: "*Googlebot*"}, {wrong: "Googlebot", right: "*Googlebot*"}},
		warning:  "match.header",
		visits:   []visit{{send: 6, headers: with(crawler), served: 3}, {send: 6, headers: with("User-Agent: Mozilla/5.0"), served: 6}},
	}, {
		name: "json", words: "to limit only JSON requests",
		limits:   eachClient(`match: {header: {Content-Type: "application/json*"}}`),
		mistakes: []mistake{{wrong: "application/json", right: "application/json*"}},
		warning:  "match.header",
		visits:   []visit{{send: 6, request: "POST /", headers: with("Content-Type: application/json; charset=utf-8"), served: 3}},
	}, {
		name: "subdomains", words: "to limit the subdomains of one site",
		limits:   eachClient(`match: {host: "*.example.com"}`),
		mistakes: []mistake{{wrong: ".example.com", right: "*.example.com"}},
		visits:   []visit{{send: 6, headers: with("Host: www.example.com"), served: 3}, {send: 6, headers: with("Host: other.example"), served: 6}},
	}}
}

// wishesForExceptions give some requests or callers more or less than the others.
func wishesForExceptions() []wish {
	blocked := []string{"{name: wish, per: {client: true}, limit: blocked, match: {network: [" + visitorNetwork + "]}}"}
	return []wish{{
		name: "higher-route", words: "more on one path",
		limits: []string{
			"{name: site, per: {client: true}, limit: 5/hour, match: {except: {path: /poll}}}",
			"{name: poll, per: {client: true}, limit: 20/hour, match: {path: /poll}}",
		},
		mistakes: []mistake{{wrong: "", right: ", match: {except: {path: /poll}}", says: "except"}},
		visits:   []visit{{send: 25, request: "GET /poll", served: 20}, {send: 8, served: 5}, {send: 1, request: "GET /poll/../admin", served: 0}},
	}, {
		name: "lower-route", words: "less on one path than elsewhere",
		limits: []string{"{name: site, per: {client: true}, limit: 5/hour}", "{name: signup, per: {client: true}, limit: 2/hour, match: {path: /signup}}"},
		visits: []visit{{send: 6, request: "GET /signup", served: 2}, {send: 6, served: 3}},
	}, {
		name: "static", words: "to exempt static files",
		limits:   eachClient("match: {except: {path: /static/*}}"),
		mistakes: []mistake{{wrong: "/static/", right: "/static/*"}, {wrong: "{path: '!/static/*'}", right: "{except: {path: /static/*}}", says: "except"}},
		visits:   []visit{{send: 6, request: "GET /static/#.css", served: 6}, {send: 6, served: 3}},
	}, {
		name: "health", words: "to exempt a health check",
		at:       atListeners(),
		listener: []string{"rules: [{match: {path: /health/*}, allow: true}]"},
		mistakes: []mistake{{wrong: "/health/", right: "/health/*"}},
		visits:   []visit{{send: 6, request: "GET /health/live", served: 6}, {send: 6, served: 3}},
	}, {
		name: "office", words: "to exempt your office",
		limits: eachClient("match: {except_network: [10.0.0.0/8]}"),
		mistakes: []mistake{
			{wrong: "keys: {10.0.0.0/8: unlimited}", right: "match: {except_network: [10.0.0.0/8]}", says: "except_network"},
			{wrong: "'10.*'", right: "10.0.0.0/8"},
		},
		visits: []visit{{send: 6, from: office, served: 6}, {send: 6, headers: with("X-Forwarded-For: " + office), served: 3}},
	}, {
		name: "deny-network", words: "to block a network",
		limits: blocked,
		visits: []visit{{send: 3, from: visitors, served: 0}, {send: 6, from: office, served: 6}},
	}, {
		name: "deny-rule", words: "to block a network with a rule, as with nginx's deny",
		at:       []string{"subak"},
		limits:   blocked,
		listener: []string{"rules: []"},
		mistakes: []mistake{{wrong: "rules: [{match: {network: [" + visitorNetwork + "]}, allow: false}]", right: "rules: []", says: "blocked"}},
		visits:   []visit{{send: 3, from: visitors, served: 0}},
	}, {
		name: "single-keys", words: "other amounts for single customers",
		limits: each("per: {header: Authorization}, keys: {Bearer vip: 5/hour, monitor: unlimited}"),
		visits: []visit{
			{send: 6, headers: with("Authorization: Bearer vip"), served: 5},
			{send: 6, headers: with("Authorization: Token monitor"), served: 6},
			{send: 6, headers: with("Authorization: Bearer other"), served: 3},
		},
	}, {
		name: "plans", words: "more for paying customers",
		limits:   each("per: {header: X-Api-Key}, plans: {header: X-Plan, limits: {pro: 5/hour}}"),
		listener: []string{"trusted_peers: [127.0.0.1/32, " + visitorNetwork + "]"},
		visits:   []visit{{send: 6, headers: with("X-Api-Key: a", "X-Plan: pro"), served: 5}, {send: 6, headers: with("X-Api-Key: b"), served: 3}},
	}, {
		name: "operator", words: "to block or reset a key now",
		visits: []visit{
			{before: "subak key block per-client " + neighbour, send: 2, from: neighbour, served: 0},
			{send: 3, served: 3},
			{before: "subak key reset per-client " + visitor, send: 6, served: 3},
		},
	}}
}

// wishesForAmounts say how much a key gets.
func wishesForAmounts() []wish {
	const (
		failures   = "count_status: [401]"
		work       = "{name: work, limit: 1M credits/s}"
		statedCost = "charges: [{budget: work, measure: header, fields: [X-Cost], cost: 1, max: 1000}]"
	)
	return []wish{{
		name: "page", words: "that a lone visitor can load a page",
		init:   "--job per-client" + largeBudget,
		visits: []visit{{send: 25, atOnce: true, served: 25}},
	}, {
		name: "own-amount", words: "that the amount which I give to init is exact",
		init:   "--job per-client --each 5/min" + largeBudget,
		visits: []visit{{send: 25, atOnce: true, served: 5}},
	}, {
		name: "rates", words: "to write rates as in nginx, Django and Flask",
		limits: []string{
			"{name: nginx, per: {client: true}, limit: 2r/m, match: {path: /nginx}}",
			"{name: django, per: {client: true}, limit: 3/5m, match: {path: /django}}",
			"{name: flask, per: {client: true}, limit: 4 per hour, match: {path: /flask}}",
		},
		visits: []visit{{send: 6, request: "GET /nginx", served: 2}, {send: 6, request: "GET /django", served: 3}, {send: 6, request: "GET /flask", served: 4}},
	}, {
		name: "two-periods", words: "a limit for each minute, and a lower one in the long run",
		limits:   []string{"{name: wish, per: {client: true}, limit: [5/min, 3/hour]}"},
		mistakes: []mistake{{wrong: "5/min; 3/hour", right: "[5/min, 3/hour]", says: "a list"}},
		visits:   []visit{{send: 6, served: 3}},
	}, {
		name: "burst", words: "a steady rate, with bursts",
		limits: eachClient("burst: 20"),
		visits: []visit{{send: 25, served: 20}},
	}, {
		name: "sliding", words: "a sliding window",
		limits: eachClient("window: sliding"),
		visits: []visit{{send: 6, served: 3}},
	}, {
		name: "delay", words: "to delay instead of refusing",
		at:       []string{"subak"},
		limits:   []string{"{name: wish, per: {client: true}, limit: 10/s, burst: 1}"},
		listener: []string{"wait: 1s"},
		visits:   []visit{{send: 4, served: 4}},
	}, {
		name: "delay-unavailable", words: "to delay instead of refusing, at a proxy that gives up within seconds",
		at:         atProxies(),
		listener:   []string{"wait: 1s"},
		limitation: "backends",
		visits:     []visit{{send: 4, served: 3}},
	}, {
		name: "cost", words: "that an export counts as two requests",
		at:       atListeners(),
		limits:   eachClient("cost_of: api"),
		listener: []string{"rules: [{match: {path: /export}, cost: 2}]"},
		visits:   []visit{{send: 3, request: "GET /export", served: 1}, {send: 3, served: 1}},
	}, {
		name: "bandwidth", words: "to limit each client's bandwidth at a node",
		at:       []string{"subak"},
		init:     "--job per-client" + largeBudget,
		budgets:  []string{"{name: bandwidth, limit: 10GB/s, tenants: {each: 1MB/s per node}}"},
		listener: []string{"egress: {budget: bandwidth}", "tenant: {client: true}"},
		visits: []visit{
			// Of the 4 MB, one is in the client's bucket at the start.
			{send: 4, atOnce: true, headers: with(sizeHeader+": 1000000", "X-Forwarded-For: 192.0.2.#"), served: 4, takesAtLeast: 2900 * time.Millisecond},
			{send: 1, from: neighbour, headers: with(sizeHeader + ": 1000"), served: 1},
		},
	}, {
		name: "stated-cost", words: "that the origin states each request's cost",
		at:       []string{"subak"},
		init:     perKey,
		limits:   []string{"{name: wish, per: {header: X-Api-Key}, limit: 100 credits/hour}"},
		budgets:  []string{work},
		listener: []string{statedCost, "budget: work"},
		visits:   []visit{{send: 8, headers: with("X-Api-Key: a", costHeader+": 50", "X-Cost: 0"), served: 2}, {send: 8, headers: with("X-Api-Key: b", costHeader+": 1"), served: 8}},
	}, {
		name: "stated-cost-beside-a-budget", words: "that the origin states the cost for each address",
		at:       []string{"subak"},
		limits:   []string{"{name: wish, per: {client: true}, limit: 100 credits/hour}"},
		budgets:  []string{work},
		listener: []string{statedCost},
		visits:   []visit{{send: 8, headers: with(costHeader + ": 50"), served: 2}},
	}, {
		name: "above-the-budget", words: "more for each client than init's budget has",
		at:       []string{"subak"},
		init:     "--job per-client --each 500/s" + largeBudget,
		mistakes: []mistake{{wrong: "100/s", right: "1000000/s", says: "budget api"}},
		visits:   []visit{{send: 150, served: 150}},
	}, {
		name: "site-total", words: "a total for the whole site, which visitors may use at once",
		limits:   []string{"{name: wish, per: {host: true}, limit: 10/hour}"},
		mistakes: []mistake{{wrong: "1000/day", right: "1000000/s", says: "allowances"}},
		visits:   []visit{{send: 12, from: visitors, headers: with("Host: shop.example"), served: 10}},
	}, {
		name: "failed-logins", words: "only failed logins",
		at:       []string{"subak", "httplimit"},
		limits:   eachClient(failures),
		mistakes: []mistake{{wrong: "[4xx]", right: "[401]", says: "[401"}},
		visits:   []visit{{send: 6, served: 6}, {send: 6, headers: with(statusHeader + ": 401"), served: 3}},
	}, {
		name: "failed-logins-unseen", words: "to count only failed logins, at a proxy that does not report them",
		at:       append(atProxies(), "envoy"),
		limits:   eachClient("shadow: false"),
		mistakes: []mistake{{wrong: failures, right: "shadow: false", says: "error: has no effect on"}},
		visits:   []visit{{send: 6, served: 3}},
	}, {
		name: "ban", words: "to ban offenders",
		limits:   eachClient("ban: 24h"),
		mistakes: []mistake{{wrong: "86400", right: "24h", says: "86400s"}},
		visits:   []visit{{send: 4, served: 3, response: map[string]string{"Retry-After": `86[34]\d\d`}}},
	}, {
		name: "dry-run", words: "a trial that refuses nothing",
		limits:   eachClient("shadow: true"),
		mistakes: []mistake{{wrong: "dry_run", right: "shadow"}},
		warning:  "shadow",
		visits:   []visit{{send: 6, served: 6}},
	}}
}

// wishesForResponses say what a client learns of its limit.
func wishesForResponses() []wish {
	const nearlyAnHour = `3600|35\d\d`
	state := func(left string) map[string]string {
		return map[string]string{"RateLimit": `"per-client";r=` + left + `;t=(` + nearlyAnHour + `)`, "RateLimit-Policy": `"per-client";q=3;w=3600`}
	}
	legacy := func(left string) map[string]string {
		return map[string]string{"X-RateLimit-Limit": "3", "X-RateLimit-Remaining": left, "X-RateLimit-Reset": nearlyAnHour, "RateLimit": ""}
	}
	return []wish{{
		// Traefik and nginx without Lua cannot copy the headers of an admitted check, as their guides say.
		name: "remaining", words: "that clients see how much they have left",
		at:     []string{"subak", "nginx", "haproxy", "caddy", "envoy", "httplimit"},
		visits: []visit{{send: 1, served: 1, response: state("2")}},
	}, {
		name: "retry-after", words: "that refused clients see when to retry",
		visits: []visit{{send: 4, served: 3, response: map[string]string{"Retry-After": nearlyAnHour, "RateLimit": state("0")["RateLimit"]}}},
	}, {
		name: "x-headers", words: "X-RateLimit headers",
		at:       []string{"subak", "nginx", "haproxy", "caddy"},
		listener: []string{"headers: x"},
		visits:   []visit{{send: 1, served: 1, response: legacy("2")}},
	}, {
		name: "x-refusal", words: "X-RateLimit headers in a refusal",
		at:       atListeners(),
		listener: []string{"headers: x"},
		visits:   []visit{{send: 4, served: 3, response: legacy("0")}},
	}, {
		name: "no-headers", words: "to hide the limit from clients",
		at:       atListeners(),
		listener: []string{"headers: false"},
		visits: []visit{
			{send: 1, served: 1, response: map[string]string{"RateLimit": "", "RateLimit-Policy": ""}},
			{send: 3, served: 2, response: map[string]string{"RateLimit": "", "RateLimit-Policy": ""}},
		},
	}, {
		// The reference says that nginx and HAProxy need these headers in their own files.
		name: "cors", words: "that a script can read a refusal",
		at:       []string{"subak", "caddy", "traefik"},
		listener: []string{"add_headers: {Access-Control-Allow-Origin: $http_origin}"},
		visits: []visit{
			{send: 4, headers: with("Origin: https://app.example"), served: 3, response: map[string]string{"Access-Control-Allow-Origin": "https://app.example"}},
		},
	}}
}
