package cli

import (
	"fmt"
	"net/http"
	"net/http/httputil"
	"os"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"
)

const (
	asSearch  = "Authorization: Bearer sk-team-0123456789abcdef"
	asSupport = "Authorization: Bearer sk-team-fedcba9876543210"
	twoTeams  = "search sk-team-0123456789abcdef\nsupport sk-team-fedcba9876543210\n"
	// bareListener begins a listener that names no proxy.
	bareListener = "\nlisteners:\n  - name: web\n    listen: 127.0.0.1:8080\n    "
	toOrigin     = "backends: [{url: \"http://127.0.0.1:9000\"}]\n    "
)

// followExposed follows the advice for a listener on all addresses, and returns the file for a virtual node.
func followExposed(t *testing.T, file, advice string) string {
	t.Helper()
	check := func(file string) string {
		return checked(t, fmt.Sprintf(siteHead, t.TempDir())+strings.Replace(file, "127.0.0.1:8080", "0.0.0.0:8080", 1))
	}
	file = edited(t, file, advice, check(unedited(file)))
	if said := check(file); said != "" {
		t.Fatalf("after the fix: %s\n%s", said, file)
	}
	return file
}

// withProxyElsewhere returns the file in which the test's own address is that of a stranger.
func withProxyElsewhere(file string) string {
	return strings.Replace(file, "[127.0.0.1/32]", "[10.0.0.1/32]", 1)
}

func TestOnlyTheListedProxyChoosesAClassOrATenant(t *testing.T) {
	const (
		web    = bareListener + toOrigin + "<<|trusted_peers: [127.0.0.1/32]>>\n    "
		advice = "let your proxy overwrite that header in every request, and list the proxy"
	)
	t.Run("a class", func(t *testing.T) {
		file := followExposed(t, "key_limits: [{name: k, per: {host: true}, limit: 10/s, classes: [{name: paid, reserve: 90%, match: {header: {X-Plan: pro}}}, {name: rest, reserve: 10%}]}]"+web,
			"choose its class in k.*"+advice)
		judge := func(file string, passes, atMost int) {
			withSite(t, file, func(s site) {
				s.duringFlood("GET /", func() {
					s.judge(visit{send: 40, request: "GET /|X-Plan: pro", every: 203 * time.Millisecond, passes: passes, atMost: atMost})
				})
			})
		}
		judge(file, 39, 40)
		judge(withProxyElsewhere(file), 0, 15)
	})
	t.Run("a tenant", func(t *testing.T) {
		file := followExposed(t, "budgets: [{name: api, limit: 1000/s, tenants: {each: 3/hour per node}}]"+web+"budget: api\n    tenant: {header: X-Tenant}", "choose its tenant.*"+advice)
		withSite(t, file, func(s site) {
			s.judge(visit{send: 10, request: "GET /|X-Tenant: a", passes: 3}, visit{send: 10, request: "GET /|X-Tenant: b", passes: 3})
		})
		withSite(t, withProxyElsewhere(file), func(s site) { s.judge(visit{send: 20, request: "GET /|X-Tenant: invented-#", passes: 3}) })
	})
	t.Run("a tenant's key", func(t *testing.T) {
		file := followExposed(t, "budgets: [{name: api, limit: 10/s, tenants: {fair: true}}]"+web+"budget: api\n    trusted_hops: 1\n    tenant: {client: true, key: X-User}", "its tenant's share.*list in trusted_peers")
		judge := func(file string, passes, atMost int) {
			withSite(t, file, func(s site) {
				var greedy sync.WaitGroup
				defer greedy.Wait()
				greedy.Go(func() { s.send(flood("GET /|X-User: greedy", 0, 0)) })
				s.judge(visit{send: 30, request: "GET /|X-User: modest", every: 303 * time.Millisecond, passes: passes, atMost: atMost})
			})
		}
		judge(file, 28, 30)
		judge(withProxyElsewhere(file), 0, 12)
	})
}

func TestAListedProxyIsFreeOfTheLimitOnConnections(t *testing.T) {
	file := "key_limits: [{name: k, per: {header: X-Key}, limit: 3/hour}]" + bareListener + "check: {enabled: true}\n    trusted_hops: 0\n    limits: {connections_per_client: 2}\n    <<|trusted_peers: [127.0.0.1/32]>>"
	file = followExposed(t, file, "list them in trusted_peers")
	for file, want := range map[string]int{file: 3, withProxyElsewhere(file): 2} {
		withSite(t, file, func(s site) {
			passed := 0
			for range 5 {
				proxy := &http.Transport{DialContext: s.network.Dial}
				defer proxy.CloseIdleConnections()
				r, err := http.NewRequestWithContext(s.t.Context(), http.MethodGet, "http://127.0.0.1:8080/v1/check", nil)
				s.must(err)
				if response, err := proxy.RoundTrip(r); err == nil {
					s.must(response.Body.Close())
					if response.StatusCode/100 == 2 {
						passed++
					}
				}
			}
			if passed != want {
				s.t.Errorf("%d checks on 5 open connections passed, want %d with\n%s", passed, want, file)
			}
		})
	}
}

func TestTheFixesForAGatewayKeepStrangersAndOtherTeamsOut(t *testing.T) {
	teams := t.TempDir() + "/teams.txt"
	const gateway = "budgets: [{name: api, limit: 1000/s}]" + bareListener + "budget: api\n    backends: [{url: 'http://127.0.0.1:9000', set_headers: {Authorization: 'Bearer sk-0a1b2c3d4e5f6a7b'}}]\n    "
	if err := os.WriteFile(teams, []byte(twoTeams), 0o600); err != nil {
		t.Fatal(err)
	}
	calls := func(request string, passes int) visit { return visit{send: 3, request: request, passes: passes} }
	const call = "POST /v1/chat/completions"
	open := fmt.Sprintf(siteHead, t.TempDir()) + strings.Replace(gateway, "127.0.0.1:8080", "0.0.0.0:8080", 1)
	auth := edited(t, "<<|${1}>>", `anyone who reaches(?s:.*)add (auth: \{.*?)\}`, checked(t, open))
	auth = strings.Replace(auth, "teams.txt", teams, 1)
	const behindProxy, addProxy = "\n    <<|trusted_peers: [127.0.0.1/32]>>", "list your proxy that terminates TLS in trusted_peers"
	withSite(t, followExposed(t, gateway+auth+"}"+behindProxy, addProxy), func(s site) {
		s.judge(calls(call+"|"+asSearch, 3), calls(call, 0), calls(call+"|Authorization: Bearer sk-team-#", 0))
		s.judge(calls("GET /v1/files|"+asSearch, 0), calls("DELETE /v1/files/file-of-support|"+asSearch, 0), calls("GET /v1/organization/users|"+asSearch, 0))
	})
	withSite(t, followExposed(t, gateway+auth+", isolate: false}"+behindProxy, addProxy), func(s site) {
		s.judge(calls("GET /v1/files|"+asSearch, 3), calls("GET /v1/files", 0))
	})
}

func TestTheFixesForAKeyOfAnotherAPIServeOnlyItsTeams(t *testing.T) {
	const api = "budgets: [{name: api, limit: 1000/s}]" + bareListener + "budget: api\n    backends: [{url: 'http://127.0.0.1:9000', set_headers: {X-Api-Key: 0a1b2c3d4e5f6a7b}}]\n    "
	open := fmt.Sprintf(siteHead, t.TempDir()) + strings.Replace(api, "127.0.0.1:8080", "0.0.0.0:8080", 1)
	auth := edited(t, "<<|${1}>>", `unless the backend is meant for the public, add (auth: \{.*?)\}`, checked(t, open))
	file := api + strings.Replace(auth, "teams.txt", fileOf(t, twoTeams), 1) + "<<|, ${1}>>}"
	follow(t, []followed{
		{"no models", file, `serves no models, add (isolate: false)`, []visit{{send: 3, request: "GET /orders|" + asSearch, passes: 3}, {send: 3, request: "GET /orders"}}},
		{"models", file, `otherwise (isolate: true)`, []visit{{send: 3, request: "POST /v1/chat/completions|" + asSearch, passes: 3}, {send: 3, request: "GET /v1/files|" + asSearch}}},
	})
}

func TestAnObjectFromBeforeIsolationIsReachableOnceARuleSharesIt(t *testing.T) {
	file := "budgets: [{name: api, limit: 1000/s}]" + bareListener + "budget: api\n    auth: {key_file: " + fileOf(t, twoTeams) + "}\n    " +
		"backends: [{url: 'http://127.0.0.1:9000', set_headers: {Authorization: 'Bearer sk-0a1b2c3d4e5f6a7b'}}]\n    "
	fetch := func(id string, passes int) visit {
		return visit{send: 1, request: "GET /v1/files/" + id + "/content|" + asSearch, passes: passes}
	}
	withSite(t, file, func(s site) { s.judge(fetch("file-old", 0)) })
	withSite(t, file+"rules: [{match: {path: /v1/files/file-old}, budget: api}]", func(s site) { s.judge(fetch("file-old", 1), fetch("file-other", 0)) })
}

func TestTheFixForAKeyWithoutTLSReachesTheProvider(t *testing.T) {
	const file = "budgets: [{name: api, limit: 1000/s}]" + bareListener + "budget: api\n    " +
		"backends: [{url: '<<http://api.example.com/v1|${1}>>', set_headers: {Authorization: 'Bearer sk-0a1b2c3d4e5f6a7b'}}]"
	follow(t, []followed{{"https", file, `write (https://\S+);`, []visit{{send: 3, request: "GET /models", passes: 3}}}})
}

func TestTheFixesForALimitOnRequestsWithoutAKeyLetTeamsPass(t *testing.T) {
	const other = "\n  - {name: other, listen: '127.0.0.1:8081', backends: [{url: 'http://127.0.0.1:9000'}]}"
	const perTeam, anonymous = "{name: k, per: {tenant: true}, limit: 8/hour}", "{name: anonymous, per: {client: true}, limit: 3/hour, match: {without_header: [Authorization]"
	auth := "auth: {key_file: " + fileOf(t, twoTeams) + "}"
	eight := []visit{{send: 10, request: "GET /|" + asSearch, passes: 8}}
	follow(t, []followed{
		{"only a gateway", keyLimits(perTeam+"<<, "+anonymous+"}}|>>") + auth, "remove this limit", eight},
		{"another frontend", keyLimits(perTeam, anonymous+"<<|, path: /site/*>>}}") + auth + other, "add the host or path", eight},
	})
}

func TestTheFixForAKeyThatAuthRemovesLimitsEachTeamAndEachOtherKey(t *testing.T) {
	const other = "\n  - {name: other, listen: '127.0.0.1:8081', backends: [{url: 'http://127.0.0.1:9000'}]"
	auth := "auth: {key_file: " + fileOf(t, twoTeams) + "}"
	limit := keyLimits("{name: k, <<per: {header: Authorization}|${1}>>, limit: 3/hour}")
	eachTeam := []visit{{send: 5, request: "GET /|" + asSearch, passes: 3}, {send: 5, request: "GET /|" + asSupport, passes: 3}}
	follow(t, []followed{
		{"two gateways", limit + auth + other + ", " + auth + "}", `listener web(?s:.*)write (per: \{tenant: true\})`, eachTeam},
		{"the new cluster", limit + auth + "<<" + other + "}|>>", `move the listener to a cluster of its own, and there write (per: \{tenant: true\})`, eachTeam},
		{
			"the old cluster", unedited(limit) + "<<" + auth + other + "}|>>", "move the listener",
			[]visit{{send: 5, request: "GET /|Authorization: Bearer a", from: crowd, passes: 3}, {send: 5, request: "GET /|Authorization: Bearer b", passes: 3}},
		},
	})
	both := keyLimits("{name: k, per: [{header: Authorization}, {tenant: true}], limit: 3/hour}") + auth + other + "}"
	if said := checked(t, fmt.Sprintf(siteHead, t.TempDir())+both); said != "" {
		t.Errorf("with the team in the key: %s", said)
	}
	withSite(t, both, func(s site) { s.judge(eachTeam...) })
}

// at returns the site whose visits go to another of its listeners.
func (s site) at(listener int) site {
	node, cfg := *s.virtualNode, *s.cfg
	cfg.Listeners = cfg.Listeners[listener:]
	node.cfg = &cfg
	return site{&node, s.head}
}

func TestAClearanceInACheckIsBoundToItsVisitorAfterTheFix(t *testing.T) {
	head := fmt.Sprintf(siteHead, t.TempDir())
	file := "budgets: [{name: api, limit: 1000/s}, {name: rest, limit: 1/s}]" + bareListener + "check: {enabled: true}\n    clearance: true\n    budget: rest\n    rules: [{match: {cleared: true}, budget: api}]\n    <<trusted_hops: 0|${1}>>\n" +
		`  - {name: login, listen: "127.0.0.1:8081", budget: api, clearance: true, trusted_hops: 1, backends: [{url: "http://127.0.0.1:9000"}]}`
	file = edited(t, file, `see a check itself.*set (trusted_hops: 1)`, checked(t, head+unedited(file)))
	if said := checked(t, head+file); said != "" {
		t.Fatalf("after the fix: %s", said)
	}
	withSite(t, file, func(s site) {
		response, _ := s.at(1).request("GET /?clear=true", otherGuest)
		check := "GET /v1/check|X-Forwarded-Method: GET|X-Forwarded-Uri: /|Cookie: " + response.Cookies()[0].Name + "=" + response.Cookies()[0].Value
		s.judge(visit{send: 20, request: check, from: otherGuest, passes: 20}, visit{send: 20, request: check, from: crowd, passes: 1, atMost: 8})
	})
}

func TestEachFixForAMissingTrustedHopsCountsWhatItSays(t *testing.T) {
	const (
		listed = "key_limits: [" + threeEach + "}]" + bareListener + toOrigin + "trusted_peers: [127.0.0.0/8]\n    <<|${1}>>"
		checks = "key_limits: [" + threeEach + ", match: {path: /login}}]" + bareListener + toOrigin + "check: {enabled: true}\n    <<|${1}>>"
		login  = "GET /v1/check|X-Forwarded-Method: GET|X-Forwarded-Uri: /login"
	)
	follow(t, []followed{
		{"each client", listed, `write (trusted_hops: auto)`, []visit{{send: 6, request: "GET /", passes: 3}, {send: 6, request: "GET /", from: crowd, passes: 6}}},
		{"each peer", listed, `or write (trusted_hops: 0)`, []visit{{send: 6, request: "GET /", from: crowd, passes: 3}}},
		{"checks", checks, `write (trusted_hops: 1) if a proxy`, []visit{{send: 6, request: login, passes: 3}, {send: 6, request: login, from: crowd, passes: 6}}},
	})
}

func TestAListenerWithoutBackendsLimitsTheRequestThatACheckDescribes(t *testing.T) {
	const login = "GET /v1/check|X-Forwarded-Method: GET|X-Forwarded-Uri: /login"
	withSite(t, "key_limits: ["+threeEach+", match: {path: /login}}]"+bareListener, func(s site) {
		s.judge(visit{send: 6, request: login, passes: 3}, visit{send: 6, request: login, from: crowd, passes: 6})
	})
}

func TestAPlanFromSubakApplyCountsOnlyFromAListedPeer(t *testing.T) {
	const limit = "key_limits: [{name: k, per: {header: X-Key}, limit: 3/hour%s}]"
	change := fileOf(t, fmt.Sprintf(limit, ", plans: {header: X-Plan, limits: {pro: unlimited}}"))
	for peers, passes := range map[string]int{"": 3, "trusted_peers: [127.0.0.0/8]": 10} {
		withSite(t, fmt.Sprintf(limit, "")+bareListener+toOrigin+peers, func(s site) {
			if said := s.pipe("", "apply", "-f", change, "--yes", "--wait"); !strings.HasPrefix(said, "exit 0") {
				s.t.Fatal(said)
			}
			s.judge(visit{send: 10, request: "GET /|X-Key: k|X-Plan: pro", passes: passes})
		})
	}
}

// The visits come from the node's own machine, as those do that a local proxy passes on.
func TestOnlyThePrintedHeaderChoosesAClassOrTenantInTheFilesOfInit(t *testing.T) {
	for _, c := range []struct{ flag, usual, value, old, closed string }{
		{"--classes=paid=100%,free=0%", "X-Class", "paid", "reserve: 0%", "reserve: 0%, borrow: 0%"},
		{"--job=fair", "X-Tenant", "acme", "fair: true", "fair: true, each: 1/hour per node, named: [{name: acme, limit: 50/s}]"},
	} {
		dir := t.TempDir()
		t.Chdir(dir)
		header := regexp.MustCompile(`-H '([\w-]+): `).FindStringSubmatch(subak(t, nil, "init", c.flag).out)[1]
		file := strings.NewReplacer("requests: refused", "requests: none", "key_file: ", "key_file: "+dir+"/", c.old, c.closed).Replace(contentOf(t, "subak.yaml"))
		withWholeFile(t, "", file, func(s site) {
			s.judge(visit{send: 5, request: "GET /|" + c.usual + ": " + c.value, every: time.Second, atMost: 1})
			s.judge(visit{send: 5, request: "GET /|" + header + ": " + c.value, every: time.Second, passes: 5})
			refusal, err := (&http.Client{Transport: &http.Transport{DialContext: s.network.Dial, DisableKeepAlives: true}}).Get("http://" + s.cfg.Listeners[0].Listen.String())
			s.must(err)
			defer refusal.Body.Close()
			text, err := httputil.DumpResponse(refusal, true)
			s.must(err)
			if refusal.StatusCode != http.StatusTooManyRequests || strings.Contains(strings.ToLower(string(text)), strings.ToLower(header)) {
				s.t.Errorf("want a refusal without the header's name, got %s", text)
			}
		})
	}
}
