package config_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/config"
)

// hint is a file, and a text that its messages have. After "not ", it is one that the messages of the valid file lack.
type hint struct{ file, want string }

func wantHints(t *testing.T, hints []hint) {
	t.Helper()
	for _, c := range hints {
		cfg, said := messages(c.file)
		text, absent := strings.CutPrefix(c.want, "not ")
		if strings.Contains(said, text) == absent || absent && cfg == nil {
			t.Errorf("got %q, want %q for\n%s", said, c.want, strings.TrimPrefix(c.file, singleNode))
		}
	}
}

const anyPeer = ", trusted_peers: [0.0.0.0/0], trusted_hops: 0"

const apiBudget = "budgets: [{name: api, limit: 100/s}]\n"

// withChecks is like withLimits for a listener without backends.
func withChecks(listener string, limits ...string) string {
	return strings.Replace(withLimits(listener, limits...), ", backends: [{url: 'http://b'}]", "", 1)
}

func TestALimitIsOutOfReachOnlyIfAnotherAlwaysRefusesItsKeysFirst(t *testing.T) {
	const yes, no = "is out of reach", "not is out of reach"
	perHost := func(name, more string) string { return "name: " + name + ", per: {host: true}, " + more }
	wantHints(t, []hint{
		{withLimits("", site+", shadow: true", poll), no},
		{withLimits("", site, poll+", shadow: true"), no},
		{withLimits(", budget: api", site+", cost_of: api", poll) + apiBudget, no},
		{withLimits(anyPeer, site+", plans: {header: X-Plan, limits: {pro: 99/min}}", poll), no},
		{withLimits("", perHost("all", "limit: 5/min"), perHost("more", "limit: 9/min")), yes},
		{withLimits("", perHost("all", "limit: 5/min, keys_file: hosts.csv"), perHost("more", "limit: 9/min")), no},
		{withLimits("", perHost("all", "limit: 5/min, keys: {a.example: 99/min}"), perHost("more", "limit: 9/min")), no},
		{withLimits("", site+", keys: {192.0.2.1: 99/min}", poll), yes},
		{withLimits("", perHost("all", "limit: 5/min"), "name: more, per: {host: true, client: true, ipv4_prefix: 24}, limit: 9/min"), yes},
		{withLimits("", site, "name: closed, per: {client: true}, limit: blocked, match: {path: /a}"), no},
		{withLimits("", site+", match: {except: {path: /health}}", "name: more, per: {client: true}, limit: 9/min"), no},
		{withLimits("", site+", match: {except: {path: /health}}", "name: more, per: {client: true}, limit: 9/min, match: {except: {path: /health}}"), yes},
		{withLimits("", "name: day, per: {client: true}, limit: 10/day", "name: spikes, per: {client: true}, limit: 20/s"), yes},
		{withLimits("", "name: slow, per: {client: true}, limit: 10/min, burst: 50", "name: spikes, per: {client: true}, limit: 20/s"), no},

		{withLimits("", site, "name: p, per: {client: true}, limit: 20/min, match: {path: /p/*, except: {path: /p/a}}"), "list the requests of p under except"},
		{withLimits("", site+", match: [{path: /p*}, {path: /q}]", poll), "in each match of site, add except: {path: /poll}"},
		{withLimits("", site+", match: {except: {path: /health}}", poll), "add to the list under except"},
		{withLimits("", site, "name: p, per: {client: true}, limit: 20/min, match: {cookie: {sid: '*'}}"), `except: {cookie: {sid: "*"}}`},
	})
	if _, said := messages(withLimits("", site, "name: also, per: {client: true}, limit: 5/min", poll)); strings.Count(said, yes) != 1 {
		t.Errorf("want one warning for a limit, in %q", said)
	}
}

func TestTheEmptyKeyGetsAWarningOnlyIfAnotherLimitIsWrittenForItsRequests(t *testing.T) {
	const (
		yes, no = "also applies to the requests without", "not also applies to the requests without"
		users   = "name: users, per: {header: K}, limit: 9/min"
		keyless = site + ", match: {without_header: [K]}"
	)
	wantHints(t, []hint{
		{withLimits("", keyless, users), yes},
		{withLimits("", keyless, users+", shadow: true"), no},
		{withLimits("", keyless, "name: users, per: {header: K}, limit: blocked"), no},
		{withLimits("", keyless, "name: users, per: [{header: K}, {client: true}], limit: 2/min"), no},
		{withLimits("", keyless, users+", match: {except: {without_header: [K]}}"), no},
		{withLimits("", keyless, "name: users, per: {cookie: K}, limit: 9/min"), no},
		{withLimits("", site+", match: {path: /a, without_header: [K]}", users+", match: {path: /b}"), no},
		{withLimits("", users+", match: {without_header: [K]}"), no},
	})
}

func TestAKeyLimitIsAboveItsBudgetOnlyIfEveryRequestPaysThatBudget(t *testing.T) {
	const (
		yes, no = "budget api allows only", "not budget api allows only"
		high    = "name: l, per: {client: true}, limit: 500/s"
		two     = "budgets: [{name: api, limit: 100/s}, {name: other, limit: 900/s}]\n"
		pays    = ", budget: api"
	)
	wantHints(t, []hint{
		{withLimits(pays+", rules: [{match: {path: /a}, allow: true}, {match: {path: /b}, cost: 2}]", high) + apiBudget, yes},
		{withLimits(pays, bySession, anonymous, "name: k, per: {header: K}, limit: 500/s") + apiBudget, yes},
		{withLimits(pays, high+", match: {header: {K: a}}") + apiBudget, yes},
		{withLimits(pays, high, "name: m, per: {client: true}, limit: 5/s, match: {path: /a, except: {method: [GET]}}") + apiBudget, yes},
		{withLimits(pays, high, site+", match: {header: {K: a}}") + apiBudget, no},
		{withLimits(pays, high+", shadow: true") + apiBudget, no},
		{withLimits(pays, high+", cost_of: other") + two, no},
		{withLimits(pays, "name: l, per: {client: true}, limit: 100k/month") + apiBudget, no},
		{withLimits(pays, high) + "budgets: [{name: api, limit: 100/s, burst: 10s}]\n", no},
		{withLimits(pays, high) + "budgets: [{name: api, limit: 100/s, shadow: true}]\n", no},
		{withLimits(pays, high) + "budgets: [{name: api, limit: 100 tokens/s}]\n", no},
		{withLimits(pays+", rules: [{match: {path: /a}, budget: other}]", high) + two, no},
		{withLimits(pays+", on_unknown: allow, rules: [{match: {path: /a}}]", high) + apiBudget, no},
		{withLimits(pays+"}, {name: second, listen: '127.0.0.1:81', budget: other, backends: [{url: 'http://b'}]", high) + two, no},
		{withLimits(pays, high) + apiBudget + "envoy: [{name: e, listen: '127.0.0.1:81', default: {budget: api}}]\n", no},
	})
}

func TestAWayToEscapeALimitGetsAWarningUnlessAnAmountForEachAddressRemains(t *testing.T) {
	const (
		forgeable, leftOut = "any client can escape", "by leaving the header out"
		byCookie           = ", match: {except: {cookie: {sid: '*'}}}"
		withKey            = "name: l, per: {header: K}, limit: 9/min, match: {header: {K: '*'}}"
		keyless            = site + ", match: {without_header: [K]}"
	)
	wantHints(t, []hint{
		{withLimits("", site+", match: {except: {cookie: {sid: '*'}, cleared: false}}"), forgeable},
		{withLimits(", clearance: {}", site+", match: {except: {cookie: {sid: '*'}, cleared: true}}"), "not " + forgeable},
		{withLimits("", site+byCookie+", shadow: true"), "not " + forgeable},
		{withLimits("", anonymous, "name: all, per: {client: true}, concurrent: 9"), forgeable},
		{withLimits("", anonymous, "name: all, per: {client: true}, limit: blocked, match: {cookie: {sid: '*'}}"), "not " + forgeable},
		{withLimits("", anonymous, "name: all, per: {client: true}, limit: 900/min, match: {except: {cookie: {sid: a}, network: [10.0.0.0/8]}}"), "not " + forgeable},
		{withLimits("", "name: l, per: {client: true}, limit: blocked"+byCookie), "limit: 1000/min}"},
		{withLimits(", budget: api", "name: l, per: {client: true}, cost_of: api, limit: 5000 tokens/min"+byCookie) + "budgets: [{name: api, limit: 9000 tokens/s}]\n", "limit: 1000/min}"},

		{withLimits("", withKey), leftOut},
		{withLimits("", withKey, keyless), "not " + leftOut},
		{withLimits("", strings.Replace(withKey, "'*'", "'a*'", 1), keyless), leftOut},
		{withLimits("", strings.Replace(withKey, "'*'", "'*', L: '*'", 1), keyless), leftOut},
		{withLimits(", trusted_hops: 1, trusted_peers: [10.0.0.0/8]", withKey), "not " + leftOut},
		{withLimits("", site+", match: {header: {Host: a.example}}"), "not " + leftOut},
		{withLimits("", site+", match: {header: {K: a}, descriptor: {plan: free}}"), "not " + leftOut},
	})
}

func TestAListenerThatCannotDoWhatItsFieldsSuggestSaysSo(t *testing.T) {
	const (
		peers, unread = ", trusted_peers: [10.0.0.0/8]", "count as one address"
		perKey        = "name: l, per: {header: K}, limit: 5/min"
		noDelay       = "delays no request"
		refusesNone   = "which refuses nothing"
		cdn           = ", client_header: X-Real-IP" + peers
	)
	cluster := strings.NewReplacer(", single: true", "", "nodes: [{name: a}]", "nodes: [{name: a}, {name: b}]", `7946"`, `7946", seeds: ["127.0.0.1:7948"]`)
	wantHints(t, []hint{
		{withLimits(", trusted_peers: [0.0.0.0/0]", site), "write trusted_hops: auto, and list in trusted_peers only your own proxies"},
		{withLimits(cdn+", trusted_hops: auto", site), "overwrites X-Real-IP in every request, set trusted_hops: 0"},
		{withLimits(cdn+", trusted_hops: 1", site), "overwrites X-Real-IP in every request, set trusted_hops: 0"},
		{withLimits(cdn+", behind_cache: true", site), "overwrites X-Real-IP in every request, set trusted_hops: 1"},
		{withLimits(cdn+", behind_cache: true, trusted_hops: 1", site), "not is read only after"},
		{withLimits(cdn, site), "not is read only after"},
		{withLimits("", "name: l, per: {header: CF-Connecting-IP}, limit: 5/min"), "fix: write {client: true}, and behind"},
		{withLimits(peers, perKey), "not " + unread},
		{withLimits(peers+", budget: api, tenant: {client: true}", perKey) + apiBudget, unread},
		{withLimits(peers+", proxy_protocol_from: [10.0.0.0/8]", site), "not " + unread},
		{withChecks(peers, site), "not " + unread},
		{withLimits("", "name: l, per: {header: Forwarded}, limit: 5/min"), "can put anything into Forwarded"},
		{withLimits("", "name: l, per: {header: HTTP_X_FORWARDED_FOR}, limit: 5/min"), "can put anything into X-Forwarded-For"},

		{withChecks(", trusted_hops: 1, wait: 0s", site), "not " + noDelay},
		{withChecks(", trusted_hops: 1, budget: api, rules: [{match: {path: /a}, wait: 1s}]", site) + apiBudget, "rules[0].wait: " + noDelay},
		{cluster.Replace(withChecks(", trusted_hops: 1, wait: 1s", site)), noDelay},
		{cluster.Replace(withChecks(", trusted_hops: 1, wait: 1s, budget: api", site)) + apiBudget, "not " + noDelay},

		{withLimits(", rules: [{match: {path: /a}, allow: false, wait: 1s}]", site), "not " + refusesNone},
		{withLimits(", rules: [{match: {path: /a}, allow: true}, {match: {path: /b}}], budget: api", site) + apiBudget, "not " + refusesNone},

		{withLimits(", client_header: Forwarded"+peers, site), "names a list of addresses"},
		{withLimits(", client_header: "+strings.Repeat("X", 5000)+peers, site), "is not a header name"},
		{withChecks(cdn+", quota: {enabled: true}", site), "is unknown to a proxy with quotas"},
		{withChecks(cdn+", trusted_hops: 0", site), "is not read in a check"},
		{withChecks(cdn+", trusted_hops: 1", site), "not client_header"},
	})
}

func TestOnlyADailyLimitOfRequestsWithoutABurstIsTakenForAnAllowance(t *testing.T) {
	const yes, no = "under allowances", "not under allowances"
	budget := func(fields string) string {
		return withLimits(", budget: api", site) + "budgets: [{name: api, " + fields + "}]\n"
	}
	wantHints(t, []hint{
		{budget("limit: 100000/48h"), yes},
		{budget("limit: 100000/h"), no},
		{budget("limit: 100000/day, burst: 1m"), no},
		{budget("limit: 100000 tokens/day"), no},
		{budget("limit: 100000/day, allowances: [100000/month]"), no},
	})
}

func TestAnExceptionStandsOnlyInAKeyLimitsOwnMatchAndHasACondition(t *testing.T) {
	const misplaced = "can stand only in a key limit's own match"
	wantHints(t, []hint{
		{withLimits(", rules: [{match: {path: /a, except: {path: /b}}}]", site), misplaced},
		{withLimits("", site+", match: {except: {path: /a*, except: {path: /ab}}}"), misplaced},
		{withLimits("", site+", classes: [{name: a, reserve: 50%, match: {path: /a*, except: {path: /ab}}}, {name: b, reserve: 50%}]"), misplaced},
		{withLimits("", site+", match: {except: {}}"), "so the limit would count none"},
		{withLimits("", site+", match: {except: [{}, {path: /a}]}"), "so the other matches have no effect"},
	})
}

func TestAFieldOfAnotherShapeOrNameGetsTheFixForItsPlace(t *testing.T) {
	inLimit := func(match string) string { return withLimits("", site+", match: "+match) }
	wantHints(t, []hint{
		{inLimit("/api"), "write conditions, such as"},
		{inLimit("{host: [a, b]}"), "a list of matches, such as [{host: a}, {host: b}]"},
		{inLimit("{header: {K: [a, b]}}"), "[{header: {NAME: a}}, {header: {NAME: b}}]"},
		{inLimit("{cookie: sid}"), "write {NAME: PATTERN}"},
		{withLimits(", rules: [{match: {model: [a, b]}}]", site), "a rule for each of [{model: a}, {model: b}]"},
		{withLimits(", rules: [{match: {path: /a}, limit: 5/s}]", site), "a rule only chooses a budget"},
		{inLimit("{path: '.php'}"), `it does not begin with a slash; fix: write path: "*.php"`},
		{inLimit("{path: /a/, host: 'a.example:80'}"), "without their ports; fix: write host: a.example"},
	})
	for _, c := range []hint{{inLimit("{network: 10.0.0.0/8}"), "PATTERN"}, {inLimit("{period: 1m}"), "limit: 100/15min"}} {
		if cfg, said := messages(c.file); cfg != nil || strings.Contains(said, c.want) {
			t.Errorf("got %q, want an error without %q", said, c.want)
		}
	}
}

func TestTheFixForAPatternFitsTheRestOfItsMatch(t *testing.T) {
	inLimit := func(match string) string { return withLimits("", site+", match: "+match) }
	wantHints(t, []hint{
		{inLimit("{method: [ANY], path: /a}"), "; fix: remove it"},
		{inLimit("{path: '/login?a=1'}"), `; fix: write {path: /login, query: {a: "1"}}`},
		{inLimit("{path: '/a,/b'}"), "not repeat the other conditions"},
		{inLimit("{path: '/a, /b', method: [GET]}"), "a list of matches, [{path: /a}, {path: /b}], and repeat the other conditions in each"},
		{withLimits(", rules: [{match: {path: '/a, /b'}, wait: 1s}]", site), "a rule for each of {path: /a} and {path: /b}"},
		{withLimits(", rules: [{match: {path: '/a, /b'}, allow: true}]", site), "a rule for each of"},
		{inLimit("{path: 'GET /a', method: [POST]}"), "fix: write path: /a"},
		{inLimit("{path: 'a.example/a', host: b.example}"), "fix: write path: /a"},
		{inLimit("{host: 'a.example/a', path: /b}"), "fix: write host: a.example"},
		{inLimit("{header: {X-Real-IP: 10.0.0.0/8}, network: [192.0.2.0/24]}"), "; remove it"},
		{inLimit("{header: {A: ''}, without_header: [B]}"), "write without_header: [B, A]"},
		{inLimit("{header: {A: 'a|b'}, without_header: [B]}"), "[{header: {A: a}}, {header: {A: b}}]"},
		{inLimit("{header: {A: 'a|b'}}"), "match.header.A: "},
		{inLimit("[{path: /}, {host: a.example}]"), "ends with a slash"},
		{withLimits("", site+", match: {except: {path: /}}"), "not ends with a slash"},
	})
}

func TestOnlyASecretThatClientsCannotKnowNeedsNoWarning(t *testing.T) {
	file := filepath.Join(t.TempDir(), "subak.yaml")
	for match, want := range map[string]int{"{except: {header: {K: '${env:VALUE}'}}}": 0, "{path: '${env:VALUE}'}": 1} {
		if err := os.WriteFile(file, []byte(withLimits(anyPeer, site+", match: "+match)), 0o600); err != nil {
			t.Fatal(err)
		}
		cfg, err := config.Load([]string{file}, []string{"VALUE=/users/.*"}, nil)
		if err != nil {
			t.Fatal(err)
		}
		if got := cfg.Warnings(); len(got) != want {
			t.Errorf("%s: got %q", match, got)
		}
	}
}

func TestTheSummarySaysWhatALimitDoesNotReach(t *testing.T) {
	const exact, costs = "exactly the path", "whatever its rule's cost"
	for _, c := range []struct {
		cost  int
		limit string
		want  []string
	}{
		{1, poll, []string{exact}},
		{1, site + ", match: [{path: /a/*}, {host: a.example}]", nil},
		{3, poll, []string{exact, costs}},
		{3, site + ", count_status: [401]", nil},
		{3, "name: l, limit: 5/min", nil},
	} {
		cfg, said := messages(withLimits(fmt.Sprintf(", budget: api, rules: [{match: {path: /export}, cost: %d}]", c.cost), c.limit) + apiBudget)
		if cfg == nil {
			t.Fatal(said)
		}
		details := strings.Join(cfg.Summary().KeyLimits[0].Details, "\n")
		if got := slices.DeleteFunc([]string{exact, costs}, func(text string) bool { return !strings.Contains(details, text) }); !slices.Equal(got, c.want) {
			t.Errorf("%+v: got %q", c, details)
		}
	}
}

func TestAMatchInWordsHasItsModelBesideItsOtherConditions(t *testing.T) {
	for want, m := range map[string]config.Match{
		"path /a": {Path: "/a"}, "model o3": {Model: "o3"}, "path /a, model o3": {Path: "/a", Model: "o3"},
		"method GET or POST, header X-Plan: pro": {Method: []string{"POST", "GET"}, Header: map[string]string{"x-plan": "pro"}},
	} {
		if got := m.Words(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
