//go:build slow

package proxies

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// A frontendCase is a sequence of requests, with the response that every frontend must give to
// each. Each case has its own budget, named after the case, with plenty of tokens in the class "c".
// Requests for /NAME are charged to that budget, and requests for /NAME/3, if the case has any,
// cost 3 units. The header X-Tenant names the tenant.
type frontendCase struct {
	name    string
	tenants string   // the class's tenants setting
	budget  string   // additional YAML fields of the budget
	rules   []string // listener rules that replace the default; they may use the budget "empty", which has no tokens
	keys    string   // YAML fields of a key limit named after the case; by default it matches the paths /NAME*
	needs   ability
	steps   []step
}

// An ability is a feature that a frontend must have for a case to apply to it.
type ability int

const (
	tenants  ability = iota // every frontend has this
	patterns                // matches rules by path; the library does not, since its caller chooses the class
	requests                // sees the raw HTTP request; the library and the Envoy service do not
)

// A step is a request that is sent a number of times, with its expected response.
type step struct {
	// request is METHOD TARGET, and headers after "|". "From: IP" is the client's address.
	request string
	times   int
	// want is the expected response: "pass", "blocked", a status code, or the name of the rate
	// limit policy in a 429 response.
	want string
	wait int // expected Retry-After as of the start of the case; 0 skips the check
	// after, if set, makes the test repeat the request until it passes. It is the earliest time,
	// from the start of the case, at which the request may pass.
	after time.Duration
}

func gets(request, want string) step { return step{request: request, times: 1, want: want} }

func passes(times int, request string) step {
	return step{request: request, times: times, want: "pass"}
}

func waits(request, policy string, seconds int) step {
	return step{request: request, times: 2, want: policy, wait: seconds}
}

func frontendCases() []frontendCase { return slices.Concat(tenantCases(), ruleCases(), keyCases()) }

func tenantCases() []frontendCase {
	// A long common prefix: the bearer tokens differ only at the end.
	token := "Bearer " + strings.Repeat("eyJhbGciOiJSUzI1NiJ9", 30)
	var many []string
	for i := range 70 {
		many = append(many, fmt.Sprintf("{name: bad-%d, limit: blocked}, {name: good-%[1]d, limit: 100/s}", i))
	}
	return []frontendCase{
		{name: "page", tenants: "{each: 30/s per node}", steps: []step{passes(30, "GET /page|X-Tenant: a")}},
		{name: "login", tenants: "{each: 5/min per node}", steps: []step{
			passes(5, "POST /login|X-Tenant: a"), waits("POST /login|X-Tenant: a", "login/c/each", 12), passes(5, "POST /login|X-Tenant: b"),
		}},
		{name: "single", tenants: "{each: 1/h per node}", steps: []step{passes(1, "GET /single|X-Tenant: a"), waits("GET /single|X-Tenant: a", "single/c/each", 3600)}},
		{name: "again", tenants: "{each: 2/s per node, burst: 1s}", steps: []step{
			passes(2, "GET /again|X-Tenant: a"),
			{request: "GET /again|X-Tenant: a", after: 500 * time.Millisecond}, {request: "GET /again|X-Tenant: a", after: time.Second},
		}},
		{name: "costs", tenants: "{each: 10/h per node}", steps: []step{
			passes(2, "GET /costs/3|X-Tenant: a"), passes(2, "GET /costs|X-Tenant: a"), waits("GET /costs/3|X-Tenant: a", "costs/c/each", 360),
			passes(2, "GET /costs|X-Tenant: a"), waits("GET /costs|X-Tenant: a", "costs/c/each", 360),
		}},
		{name: "token", tenants: "{each: 2/h per node}", steps: []step{
			passes(2, "GET /token|X-Tenant: "+token+"a"), passes(2, "GET /token|X-Tenant: "+token+"b"), waits("GET /token|X-Tenant: "+token+"a", "token/c/each", 1800),
		}},
		{name: "named", tenants: `{each: 2/h per node, named: [{name: "it's \"big\", #1", limit: 500/s}, {name: heavy, weight: 2}, {name: bad, limit: 0/s}]}`, steps: []step{
			passes(10, `GET /named|X-Tenant: it's "big", #1`),
			passes(2, "GET /named|X-Tenant: heavy"), waits("GET /named|X-Tenant: heavy", "named/c/each", 1800),
			passes(2, "GET /named|X-Tenant: small"), waits("GET /named|X-Tenant: small", "named/c/each", 1800),
			gets("GET /named|X-Tenant: bad", "blocked"), passes(1, "GET /named|X-Tenant: bad2"),
		}},
		{name: "lists", tenants: "{named: [" + strings.Join(many, ", ") + "]}", steps: []step{
			gets("GET /lists|X-Tenant: bad-0", "blocked"), gets("GET /lists|X-Tenant: bad-69", "blocked"),
			passes(1, "GET /lists|X-Tenant: good-69"), passes(5, "GET /lists|X-Tenant: other"),
		}},
		{name: "shadow", budget: "shadow: true", tenants: "{each: 1/h per node, named: [{name: bad, limit: blocked}]}", steps: []step{
			passes(4, "GET /shadow|X-Tenant: a"), passes(1, "GET /shadow|X-Tenant: bad"),
		}},
		{name: "nameless", tenants: "{each: 3/h per node}", needs: requests, steps: []step{
			passes(1, "GET /nameless"), passes(1, "GET /nameless|X-Tenant: a|X-Tenant: 1"), passes(1, "GET /nameless|X-Tenant: "),
			gets("GET /nameless|X-Tenant: a|X-Tenant: 2", "nameless/c/each"), gets("GET /nameless|X-Tenant: b|x-tenant: b", "nameless/c/each"),
			passes(3, "GET /nameless|X-Tenant: a, 1"), passes(3, "GET /nameless|X-Tenant: a"),
		}},
		{
			name: "address", tenants: "{each: 2/h per node}", needs: requests,
			rules: []string{`{match: {path: "/address*"}, budget: address, tenant: {client: true}}`},
			steps: []step{
				passes(2, "GET /address|From: 127.0.0.2"), passes(2, "GET /address|From: 127.0.0.3"),
				gets("GET /address|From: 127.0.0.2|X-Forwarded-For: 203.0.113.9", "address/c/each"),
			},
		},
		{
			name: "sites", tenants: "{each: 1/h per node}", needs: requests,
			rules: []string{`{match: {path: "/sites*"}, budget: sites, tenant: {header: Host}}`},
			steps: []step{
				passes(1, "GET /sites|Host: a.test"), gets("GET /sites|Host: A.test.:80", "sites/c/each"), gets("GET /sites|Host: a.test..", "400"),
				passes(1, "GET /sites|Host: [2001:db8::1]"), passes(1, "GET /sites|Host: [2001:db8::2]"), gets("GET /sites|Host: [2001:DB8::1]:80", "sites/c/each"),
			},
		},
	}
}

func ruleCases() []frontendCase {
	const empty = "empty/default"
	var networks []string
	for i := range 130 {
		networks = append(networks, fmt.Sprintf("10.%d.0.0/16", i))
	}
	return []frontendCase{
		{
			name: "exempt", needs: patterns,
			rules: []string{`{match: {path: /exempt/health}, allow: true}`, `{match: {path: "/exempt/*.css"}, allow: true}`, `{match: {path: "/exempt/*"}, budget: empty}`},
			steps: []step{
				passes(3, "GET /exempt/health"), passes(1, "GET /exempt/a/b.css"),
				gets("GET /exempt/other", empty), gets("GET /exempt/health/", empty), gets("GET /exempt/HEALTH", empty),
				gets("GET /exempt/health?full", "pass"),
				gets("GET /exempt/login;.css", empty),
			},
		},
		{
			name: "paths", needs: patterns,
			rules: []string{
				`{match: {path: /paths/login}, budget: empty}`, `{match: {path: "/paths/*/x/*.json"}, budget: empty, cost: 5}`,
				`{match: {path: "/paths/it's (a) ]]}"}, budget: empty}`, `{match: {path: "/paths/search/*"}, budget: empty}`,
			},
			steps: []step{
				gets("GET /paths/login?next=100%", empty), gets("GET //paths//%6Cogin/", empty), gets("GET /PATHS/Login", empty), passes(1, "GET /paths/logins"),
				gets("GET /paths/a/x/x/b.json", empty), passes(1, "GET /paths/a/x/b_json"), gets("GET /paths/it's%20(a)%20%5D%5D%7D", empty),
				gets("GET /paths/search/100%25", empty), gets("GET /paths/search/100%", "400"), gets("GET /paths/search/%zz", "400"),
				gets("GET /paths/login%00", "400"), gets("GET /paths/login%0a", "400"), gets("GET /paths/x/..;/login", "400"),
				gets(`GET /paths/x\..\login`, "400"),
				gets("GET /paths/x/../login", empty),
				gets("GET /paths/login.json", empty), gets("GET /paths/login;x", empty), gets("GET /paths/login?x=1", empty), gets("GET /paths/login/", empty),
				gets("GET /index.php/paths/login", empty), gets("GET /paths/search", empty),
			},
		},
		{
			name: "padded", needs: patterns,
			rules: []string{`{match: {path: "/padded/static/*"}, allow: true}`, `{match: {path: "/padded/login*"}, budget: empty}`},
			steps: []step{
				passes(1, "GET /padded/static/a..%20/b"), passes(1, "GET /padded/static/..%20b/c"), passes(1, "GET /padded/static/.%20./b"),
				passes(1, "GET /padded/static/.../b"), passes(1, "GET /padded/static/a?to=/..%20/login"),
				gets("GET /padded/static/..%20/login", empty), gets("GET /padded/static/%20%2E.%20./login", empty),
				gets("GET /padded/other/..%20/login", empty), gets("GET /padded/other%2f..%20%2flogin", empty),
				gets("GET /padded/other/..%20;x/login", empty),
			},
		},
		{
			name: "fields", needs: requests,
			rules: []string{
				`{match: {path: "/fields*", method: [POST, PUT, PATCH, DELETE, PURGE]}, budget: empty}`, `{match: {host: "*.example.com"}, budget: empty}`,
				`{match: {path: "/fields/plan*", header: {X-Plan: "gold, *"}}, budget: fields}`, `{match: {path: "/fields/plan*"}, budget: empty}`,
			},
			steps: []step{
				gets("PURGE /fields", empty), passes(1, "GET /fields"),
				gets("GET /fields|X-HTTP-Method-Override: delete", empty), gets("GET /fields?a=1&%5Fmethod=PUT", empty), gets("POST /fields|X-HTTP-Method: GET", empty),
				passes(1, "GET /fields?payment_method=PUT|X-Method-Override: HEAD"), gets("OPTIONS /fields?_method=PUT|Origin: o|Access-Control-Request-Method: GET", empty),
				gets("GET /fields|Host: WWW.example.com.:80", empty), passes(1, "GET /fields|Host: www.example.com.org"),
				passes(1, "GET /fields/plan|X-Plan: gold, yearly"), gets("GET /fields/plan|X-Plan: Gold, yearly", empty), gets("GET /fields/plan", empty),
				gets("GET /fields/plan|X-Plan: gold, yearly|X-Plan: free", empty), gets("GET /fields/plan|X-Plan: free|X-Plan: gold, yearly", empty),
				passes(1, "OPTIONS /fields/plan|Origin: o|Access-Control-Request-Method: GET"), gets("OPTIONS /fields/plan|Origin: o", empty),
			},
		},
		{
			name: "conditions", needs: requests,
			rules: []string{
				`{match: {path: "/conditions*", cookie: {plan: free}}, budget: empty}`, `{match: {path: "/conditions*", query: {do: edit}}, budget: empty}`,
				`{match: {path: "/conditions/key*", without_header: [X-Key]}, budget: empty}`,
				`{match: {path: "/conditions/near*", except_network: [127.0.0.2/32]}, budget: empty}`,
				`{match: {path: "/conditions/two*"}, budget: conditions, charges: [{budget: empty}]}`, `{match: {path: "/conditions*"}, allow: true}`,
			},
			steps: []step{
				passes(1, "GET /conditions?do=view|Cookie: plan=paid"), gets("GET /conditions|Cookie: a=1; plan=free", empty), gets("GET /conditions?do=edit", empty),
				passes(1, "GET /conditions/key|X-Key: 1"), gets("GET /conditions/key", empty),
				passes(1, "GET /conditions/near|From: 127.0.0.2"), gets("GET /conditions/near", empty), gets("GET /conditions/two", empty),
			},
		},
		{
			name: "networks", needs: requests,
			rules: []string{`{match: {path: "/networks*", network: [` + strings.Join(networks, ", ") + `, "2001:db8::/32", 127.0.0.2/31]}, budget: empty}`},
			steps: []step{
				passes(1, "GET /networks"), passes(1, "GET /networks|From: 127.0.0.4"), gets("GET /networks|From: 127.0.0.3", empty),
				gets("GET /networks|From: 127.0.0.2|X-Forwarded-For: 127.0.0.1", empty),
			},
		},
	}
}
