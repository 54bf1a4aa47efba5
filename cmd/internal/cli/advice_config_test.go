package cli

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"time"
)

// followed is a file that gets a fault or a warning, and what its user does about that.
type followed struct {
	name string
	// file has edits, and advice is a regular expression; see edited.
	file, advice string
	visits       []visit
}

func follow(t *testing.T, cases []followed) {
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			head := fmt.Sprintf(siteHead, t.TempDir())
			file := edited(t, c.file, c.advice, checked(t, head+unedited(c.file)))
			if said := checked(t, head+file); said != "" {
				t.Fatalf("after the fix: %s\n%s", said, file)
			}
			withSite(t, file, func(s site) { s.judge(c.visits...) })
		})
	}
}

const (
	threeEach  = "{name: site, per: {client: true}, limit: 3/hour"
	otherGuest = "198.51.100.2"
	crowd      = "203.0.113.#"
	soon       = 10 * time.Millisecond
)

func keyLimits(limits ...string) string {
	return "key_limits: [" + strings.Join(limits, ", ") + "]" + siteListener
}

func TestAUnitThatNothingMeasuresGetsAFixThatMeasuresIt(t *testing.T) {
	const pasteCharges = `(charges: \[.*?\}\])`
	follow(t, []followed{{
		"tokens", "budgets: [{name: api, limit: 1000 tokens/s}]" + siteListener + "budget: api\n    <<|${1}>>",
		`subak.yaml:5.*each request costs 1.*` + pasteCharges, []visit{{send: 40, request: "POST /v1/chat/completions?tokens=500", every: 100 * time.Millisecond, passes: 7, atMost: 12}},
	}, {
		"time", "budgets: [{name: api, limit: 1000 ms/s}]" + siteListener + "budget: api\n    <<|${1}>>",
		pasteCharges, []visit{{send: 100, request: "GET /?ms=200", every: 50 * time.Millisecond, passes: 20, atMost: 35}},
	}, {
		"a cost that the origin states", "budgets: [{name: api, limit: 100 credits/s}]" + siteListener + "budget: api\n    <<|${1}>>",
		pasteCharges, []visit{{send: 40, request: "GET /?cost=50", every: 100 * time.Millisecond, passes: 7, atMost: 11}},
	}, {
		"a word for requests", "budgets: [{name: api, limit: <<10 emails/s|${1}>>}]" + siteListener + "budget: api",
		`to count requests, write (\S+/s)`, []visit{flood("GET /", 95, 111)},
	}, {
		"a charge without a measure", "budgets: [{name: api, limit: 1000/s}, {name: work, limit: 100 credits/s}]" + siteListener + "budget: api\n    <<charges: [{budget: work}]|${1}>>",
		pasteCharges, []visit{{send: 40, request: "GET /?cost=50", every: 100 * time.Millisecond, passes: 7, atMost: 11}},
	}, {
		"a key limit without a budget", "<<|budgets: [${1}]>>\n" + keyLimits("{name: site, per: {client: true}, limit: 1MB/hour}") + "<<|${2}\n    default: {budget: cost}>>",
		`add (\{name: cost.*?\}) to budgets.*` + pasteCharges, []visit{{send: 10, request: "GET /?bytes=500000", passes: 2}, {send: 1, request: "GET /", from: otherGuest, passes: 1}},
	}, {
		"a key limit beside egress", "budgets: [{name: out, limit: 1GB/s}]\n" + keyLimits("{name: site, per: {client: true}, limit: 1MB/hour}") + "budget: out\n    egress: {budget: out}\n    <<|${1}>>",
		pasteCharges, []visit{{send: 10, request: "GET /?bytes=500000", passes: 2}},
	}, {
		"a budget that no request pays", "budgets: [{name: api, limit: 1000/s}, {name: work, limit: 1M credits/s}]\n" + keyLimits("{name: site, per: {client: true}, limit: 10 credits/hour}") + "budget: api\n    <<|${1}>>",
		`counts nothing.*` + pasteCharges, []visit{{send: 8, request: "GET /?cost=5", passes: 2}},
	}})
}

func TestABudgetInBytesGetsAFixThatSlowsDownloads(t *testing.T) {
	const file = "budgets: [{name: api, limit: 1MB/s}]" + siteListener + "budget: api\n    <<|${1}>>"
	head := fmt.Sprintf(siteHead, t.TempDir())
	fixed := edited(t, file, `(egress: \{.*?\})`, checked(t, head+unedited(file)))
	if said := checked(t, head+fixed); said != "" {
		t.Fatal(said)
	}
	withSite(t, fixed, func(s site) { s.wantBandwidth(visit{send: 1, request: "GET /?bytes=12000000"}, 1e6) })
}

// wantBandwidth allows for a full bucket at the start.
func (s site) wantBandwidth(v visit, bytesPerSecond float64) {
	s.t.Helper()
	start := time.Now()
	passed, bytes := s.send(v)
	if got := float64(bytes) / time.Since(start).Seconds(); passed != v.send || got < 0.9*bytesPerSecond || got > 1.15*bytesPerSecond {
		s.t.Errorf("%d of %d downloads from %q passed at %.0f B/s, want all at %.0f B/s", passed, v.send, v.from, got, bytesPerSecond)
	}
}

func TestInitRefusesAUnitThatItsFileWouldNotMeasure(t *testing.T) {
	for flags, want := range map[string]string{
		"--job=per-client,--each=1MB/s":                "egress",
		"--job=per-client,--each=1MB/s,--limit=10MB/s": "egress",
		"--job=per-key,--each=8Mbit/s":                 "egress",
		"--job=fair,--limit=10MB/s":                    "egress",
		"--limit=10MB/s,--proxy=nginx":                 "without --proxy",
		"--limit=200k tokens/min":                      "--job gateway --tokens",
		"--job=per-key,--each=200k tokens/day":         "--job gateway",
		"--job=gateway,--limit=200k tokens/min":        "--tokens",
		"--limit=8000 ms/s":                            "measure: time",
	} {
		t.Chdir(t.TempDir())
		got := subak(t, nil, append([]string{"init"}, strings.Split(flags, ",")...)...)
		if _, err := os.Stat("subak.yaml"); err == nil || !strings.Contains(got.err, want) {
			t.Errorf("%s: want no file and a fix with %q, got %+v", flags, want, got)
		}
	}
	for _, flags := range []string{"--job=api,--each=200k tokens/day", "--limit=100 calls/s", "--job=gateway,--tokens=200k tokens/min"} {
		t.Chdir(t.TempDir())
		if got := subak(t, nil, append([]string{"init"}, strings.Split(flags, ",")...)...); got.code != 0 || strings.Contains(got.err, "costs 1") {
			t.Errorf("%s: %+v", flags, got)
		}
	}
}

// afterInit follows the fix with which init refuses a flag. budget and fields are what the user adds to the file.
func afterInit(t *testing.T, job, flag, advice, budget, fields string, test func(site)) {
	dir := t.TempDir()
	t.Chdir(dir)
	refusal := strings.Join(strings.Fields(subak(t, nil, "init", job, flag).err), " ")
	subak(t, nil, "init", job)
	file := strings.Replace(contentOf(t, "subak.yaml"), "requests: refused", "requests: none", 1) // it would go to the test's output
	file = strings.Replace(file, "budgets:\n", "budgets:\n  - <<|"+budget+">>\n", 1) + "    <<|" + fields + ">>\n    trusted_hops: 1\n    trusted_peers: [127.0.0.0/8]\n"
	file = strings.Replace(edited(t, file, advice, refusal), "key_file: ", "key_file: "+dir+"/", 1) // the file is checked elsewhere
	if said := checked(t, file); said != "" {
		t.Fatal(said)
	}
	withWholeFile(t, "", file, test)
}

func TestTheFixOfInitLimitsEachClientsBandwidth(t *testing.T) {
	const advice = `add (\{name.*\}) to budgets, and (egress: \{.*?\}) and (tenant: \{.*?\}) to the listener`
	afterInit(t, "--job=per-client", "--each=1MB/s", advice, "${1}", "${2}\n    ${3}", func(s site) {
		var other sync.WaitGroup
		defer other.Wait()
		other.Go(func() {
			s.wantBandwidth(visit{send: 8, request: "GET /?bytes=2000000", every: soon, from: otherGuest}, 1e6)
		})
		s.wantBandwidth(visit{send: 1, request: "GET /?bytes=12000000"}, 1e6)
	})
}

func TestTheFixOfInitMeasuresATotal(t *testing.T) {
	afterInit(t, "--job=limit", "--limit=1MB/s", `add (\{name.*\}) to budgets, and (egress: \{.*?\})`, "${1}", "${2}", func(s site) {
		s.wantBandwidth(visit{send: 6, request: "GET /?bytes=2000000", every: soon, from: crowd}, 1e6)
	})
	afterInit(t, "--job=limit", "--limit=1000 ms/s", `add (\{name.*\}) to budgets, and write (charges: \[.*\])`, "${1}", "${2}", func(s site) {
		s.judge(visit{send: 200, request: "GET /?ms=200", every: 50 * time.Millisecond, passes: 45, atMost: 60})
	})
}

func TestNoFixTurnsTheChargesOfAListenerOff(t *testing.T) {
	const (
		perKey  = "budgets: [{name: work, limit: 1M credits/s}]\nkey_limits: [{name: k, per: {header: X-Key}, limit: 10 credits/hour}]" + siteListener
		charged = perKey + "charges: [{budget: work, measure: header, fields: [X-Cost], cost: 1, max: 100}]\n    "
		paced   = "budgets: [{name: api, limit: 1000/s}, {name: out, limit: 1MB/s}]\nkey_limits: [" + threeEach + "}]" + siteListener + "egress: {budget: out}\n    "
	)
	head := fmt.Sprintf(siteHead, t.TempDir())
	for _, file := range []string{charged, paced} {
		if said := checked(t, head+file); !strings.Contains(said, "default") || strings.Contains(said, "on_unknown") {
			t.Errorf("got %s", said)
		}
	}
	twoPass := []visit{{send: 8, request: "GET /?cost=5|X-Key: k", passes: 2}}
	follow(t, []followed{
		{"the default is missing", charged + "<<|${1}>>", `write (default: \{.*?\})`, twoPass},
		{"allow", charged + "<<on_unknown: allow|${1}>>", `counts nothing.*on_unknown.*replace it with (default: \{.*?\})`, twoPass},
		{"allow beside a budget", charged + "budget: work\n    <<on_unknown: allow|${1}>>", `on_unknown.*replace it with (default: \{.*?\})`, twoPass},
		{"allow beside a rule", charged + "rules: [{match: {path: /a}, budget: work}]\n    <<on_unknown: allow|${1}>>", `on_unknown.*replace it with (default: \{.*?\})`, twoPass},
	})
	onlyBytes := strings.Replace(paced, "{name: api, limit: 1000/s}, ", "<<|${2}, >>", 1) + "<<|${1}>>"
	follow(t, []followed{{"no budget in requests", onlyBytes, `(default: \{.*?\}), and add (\{.*\}) to budgets`, []visit{{send: 5, request: "GET /?bytes=2000000", every: soon, passes: 3}}}})
	for _, file := range []string{paced + "<<|${1}>>", paced + "<<on_unknown: allow|${1}>>"} {
		withSite(t, edited(t, file, `(default: \{budget: api.*?\})`, checked(t, head+unedited(file))), func(s site) {
			s.wantBandwidth(visit{send: 1, request: "GET /?bytes=12000000"}, 1e6)
		})
	}
}

func TestASourceThatIsWrittenAsAPatternGetsAFixThatKeepsOneCount(t *testing.T) {
	const noPart = `a part of a path cannot be a key.*per: (\{query: token\})`
	per := func(source string) string { return keyLimits("{name: k, limit: 3/hour, per: " + source + "}") }
	eachToken := []visit{{send: 6, request: "GET /file-#?token=a", passes: 3}, {send: 1, request: "GET /file-1?token=b", passes: 1}}
	follow(t, []followed{
		{"in quotes", per(`<<{path: "/token=*"}|${1}>>`), noPart, eachToken},
		{"without quotes", per(`<<{path: /token=*}|${1}>>`), noPart, eachToken},
		{"a number", per(`<<[{path: 2}]|${1}>>`), noPart, eachToken},
		{"a section", per(`<<{path: {segment: 2}}|${1}>>`), noPart, eachToken},
		{"another field", per(`<<{path_segment: 2}|${1}>>`), noPart, eachToken},
		{
			"a host", per(`<<{host: "*.example.com"}|{host: true}, ${1}>>`), `a part of a host cannot be a key.*(match: \{host: .*?\})`,
			[]visit{{send: 6, request: "GET /|Host: a.example.com", passes: 3}, {send: 6, request: "GET /", passes: 6}},
		},
		{"a network", per(`{client: <<"/24"|true, ${1}>>}`), `(ipv4_prefix: 24)`, []visit{{send: 6, request: "GET /", from: crowd, passes: 3}}},
		{"a header", per(`<<{tenant: X-Tenant}|${1}>>`), `(\{header: X-Tenant\})`, []visit{{send: 6, request: "GET /|X-Tenant: a", from: crowd, passes: 3}}},
		{"true in quotes", per(`{client: <<"true"|true>>}`), `remove the quotes`, []visit{{send: 6, request: "GET /", passes: 3}}},
	})
	for _, field := range []string{`shadow: "maybe"`, `burst: "many"`} {
		if said := checked(t, fmt.Sprintf(siteHead, "d")+keyLimits(threeEach+", "+field+"}")); said == "" || strings.Contains(said, "remove the quotes") {
			t.Errorf("%s: got %q, want a fix that makes the value valid", field, said)
		}
	}
}

func TestEachWayAroundALimitGetsAFixThatBoundsIt(t *testing.T) {
	const ceiling = `any client can escape site.*such as (\{name: each-address.*\})`
	except := func(conditions string) string {
		return keyLimits(threeEach+", match: {except: {"+conditions+"}}}", "<<|${1}>>")
	}
	bounded := func(request string) []visit {
		return []visit{{send: 100, request: request, passes: 30}, {send: 6, request: "POST /login", from: otherGuest, passes: 3}}
	}
	exempt := func(conditions string) string {
		return keyLimits(threeEach+"}") + "rules: [{allow: true, match: {" + conditions + "}}]"
	}
	const office = "<<|, network: [10.0.0.0/8]>>"
	onlyOffice := func(request string) []visit {
		return []visit{{send: 10, request: request, passes: 3}, {send: 10, request: request, from: "10.0.0.7", passes: 10}}
	}
	onlyFolder := []visit{{send: 10, request: "POST /login.css", passes: 3}, {send: 10, request: "GET /static/#.css", passes: 10}}
	follow(t, []followed{
		{"a suffix", except(`path: "*.css"`), ceiling, bounded("POST /login.css")},
		{"a suffix after the root", except(`path: "/*.css", method: [GET]`), ceiling, bounded("GET /search.css")},
		{"a suffix in the limit's folder", keyLimits(threeEach+`, match: {path: /l*, except: {path: "/l*.css"}}}`, "<<|${1}>>"), ceiling, bounded("POST /login.css")},
		{"a host", except("host: localhost"), ceiling, bounded("POST /login|Host: localhost")},
		{"the header Host", except("header: {host: localhost}"), ceiling, bounded("POST /login|Host: localhost")},
		{"a cookie", except("cookie: {staff: '1'}"), ceiling, bounded("POST /login|Cookie: staff=1")},
		{"a folder for a suffix", keyLimits(threeEach + `, match: {except: {path: "<<*.css|${1}>>"}}}`), `folder, such as (/static/\*)`, onlyFolder},
		{"a network for a host", keyLimits(threeEach + ", match: {except: {host: localhost" + office + "}}}"), "add network", onlyOffice("GET /|Host: localhost")},
		{"an exempt suffix", exempt(`path: "<<*.css|${1}>>"`), `exempt itself.*folder, such as (/static/\*)`, onlyFolder},
		{"an exempt host", exempt("host: localhost" + office), "exempt itself.*add network", onlyOffice("GET /|Host: localhost")},
		{"an exempt cookie", exempt("cookie: {staff: '1'}" + office), "exempt itself.*add network", onlyOffice("GET /|Cookie: staff=1")},
	})
}

func TestAPaddedDotSegmentLeavesNoFolderUncounted(t *testing.T) {
	for name, file := range map[string]string{
		"an exception": keyLimits(threeEach + ", match: {except: {path: /static/*}}}"),
		"an exemption": keyLimits(threeEach+"}") + "rules: [{allow: true, match: {path: /static/*}}]",
		"a match":      keyLimits(threeEach + ", match: {path: /login}}"),
	} {
		t.Run(name, func(t *testing.T) {
			withSite(t, file, func(s site) {
				for i, segment := range []string{"..%20", "%20..", "..%20.", "%2e%2e%20%20"} {
					s.judge(visit{send: 10, request: "POST /static/" + segment + "/login", from: fmt.Sprint("203.0.113.", i), passes: 3})
				}
				s.judge(visit{send: 10, request: "GET /static/%5B...slug%5D/a..%20b.css", passes: 10})
			})
		})
	}
}

func TestTheWarningsAboutKeyLimitsLeadToTheirGoal(t *testing.T) {
	const api = "budgets: [{name: api, limit: 1000/s}]\n"
	threePass := []visit{{send: 10, request: "GET /", passes: 3}, {send: 1, request: "GET /", from: otherGuest, passes: 1}}
	eachTenant := []visit{{send: 10, request: "GET /|X-Tenant: a", from: crowd, passes: 3}, {send: 1, request: "GET /|X-Tenant: b", passes: 1}}
	follow(t, []followed{{
		"out of reach", keyLimits(threeEach+"<<|, ${1}>>}", "{name: poll, per: {client: true}, limit: 20/hour, match: {path: /poll}}"),
		`in site, add (match: .*)`, []visit{{send: 40, request: "GET /poll", passes: 20}, {send: 10, request: "GET /poll/../login", from: otherGuest, passes: 3}},
	}, {
		"above the budget, which the backend needs", "budgets: [{name: api, limit: 10/s}]\n" + keyLimits("{name: site, per: {client: true}, limit: <<50/s|5/s>>}") + "budget: api",
		`lower this amount`, []visit{{send: 90, request: "GET /", every: soon, passes: 5}, {send: 1, request: "GET /", from: otherGuest, passes: 1}},
	}, {
		"above the budget, which may rise", "budgets: [{name: api, limit: <<10/s|100/s>>}]\n" + keyLimits("{name: site, per: {client: true}, limit: 50/s}") + "budget: api",
		`if the backend can take more, raise the budget's limit`, []visit{{send: 90, request: "GET /", passes: 50}},
	}, {
		"a shared empty key", keyLimits(threeEach+", match: {without_header: [X-Key]}}", "{name: users, per: {header: X-Key}, limit: 5/hour<<|, match: {${1}}>>}"),
		`add (header: .*) to this limit's match`, []visit{{send: 20, request: "GET /", from: crowd, passes: 20}, {send: 10, request: "GET /|X-Key: k", passes: 5}, threePass[0]},
	}, {
		"a dropped amount", keyLimits("{name: k, per: {header: X-Key}, limit: [2/s, 30/day], keys: {vip: <<10/s|${1}>>}}"),
		`to keep that, write (\[.*?\])`, []visit{{send: 100, request: "GET /|X-Key: vip", every: 100 * time.Millisecond, passes: 30}},
	}, {
		"a day that does not slide", keyLimits("{name: k, per: {client: true}, window: sliding, limit: [2/s, 3/<<day|${1}>>]}"),
		`write (24h)`, []visit{{send: 10, request: "GET /", every: time.Second, passes: 3}},
	}, {
		"no per", keyLimits("{name: k, limit: 3/hour<<|, per: {client: true}>>}"), `it has no per.*add one of the two`, threePass,
	}, {
		"a descriptor without Envoy", keyLimits("{name: k, per: {<<descriptor|header>>: X-Tenant}, limit: 3/hour}"), `write a header in place of each descriptor`, eachTenant,
	}, {
		"no tenant for a key", keyLimits("{name: k, per: {tenant: true}, limit: 3/hour}") + "<<|tenant: {header: X-Tenant}>>", `add tenant to a listener`, eachTenant,
	}, {
		"a tenant that nothing limits", api + "key_limits: [<<|{name: k, ${1}, limit: 3/hour}>>]" + siteListener + "budget: api\n    tenant: {header: X-Tenant}",
		`a key limit with (per: .*)`, eachTenant,
	}, {
		"deny", keyLimits(threeEach+"}") + "on_unknown: <<deny|${1}>>", `no key limit ever applies.*write (\w+)`, threePass,
	}, {
		"allow: false", api + keyLimits(threeEach+"}", "<<|{name: no, match: {path: /admin}, ${1}, ${2}}>>") + "budget: api\n    rules: [<<{match: {path: /admin}, allow: false}|>>]",
		`replace the rule with a key limit that has this match, (per: .*) and (limit: blocked)`, append([]visit{{send: 5, request: "GET /ADMIN/", from: crowd}}, threePass...),
	}, {
		"a tenant for concurrency", api[:len(api)-1] + siteListener + "budget: api\n    concurrency: {per_tenant: 2}\n    <<|${1}>>",
		`add (tenant: \{.*?\})`, []visit{{send: 10, request: "GET /?ms=1000|X-Api-Key: invented-#", every: soon, passes: 2}},
	}, {
		"a star in a key", keyLimits("{name: k, per: {header: X-Key}, limit: 3/hour<<, keys: {'test-*': blocked}}|}, {name: tests, per: {header: X-Key}, limit: blocked, match: {header: {X-Key: 'test-*'}}}>>"),
		"use match for a pattern", []visit{{send: 5, request: "GET /|X-Key: test-#"}, {send: 5, request: "GET /|X-Key: k", passes: 3}},
	}, {
		"a budget for some paths", api + keyLimits(threeEach+"}") + "rules: [{match: {path: /a}, budget: api}]\n    <<|${1}>>", `or (on_unknown: allow)`, threePass,
	}})
}

func TestTheWarningsAboutBudgetsLeadToTheirGoal(t *testing.T) {
	const (
		two     = "budgets: [{name: api, limit: 1000/s}, {name: slow, limit: 3/s}]" + siteListener + "budget: api\n    "
		wide    = "{match: {path: /a/*}, budget: api}"
		narrow  = "{match: {path: /a/b}, budget: slow}"
		waiting = "{match: {method: [GET]}, wait: 0s}"
		web     = siteListener + "budget: api\n    "
	)
	isSlow := []visit{{send: 20, request: "GET /a/b", from: crowd, passes: 3}, {send: 20, request: "GET /a/c", passes: 20}}
	follow(t, []followed{{
		"a hidden rule", two + "rules: [<<" + wide + ", " + narrow + "|" + narrow + ", " + wide + ">>]", "put the narrower rule first", isSlow,
	}, {
		"a partly hidden rule", two + "rules: [<<" + waiting + ", " + narrow + "|" + narrow + ", " + waiting + ">>]", "put this rule first", isSlow,
	}, {
		"a day's amount as a rate", "budgets: [{name: api, limit: <<20/day|1000/s, allowances: [20/day]>>}]" + web,
		"write it under allowances, per day or month, and here the rate", []visit{{send: 40, request: "GET /", from: crowd, every: soon, passes: 20}},
	}, {
		"borrowing without a reserve", "budgets: [{name: api, limit: 10/s, classes: [{name: paid, reserve: 100%}, {name: free, reserve: 0%<<, borrow: 50%|>>}]}]" + web +
			"default: {class: free}\n    rules: [{match: {path: /paid}, class: paid}]",
		"never gets anything; remove it", []visit{flood("GET /", 90, 111)},
	}, {
		"no tenant for a bound", "budgets: [{name: api, limit: 1000/s, tenants: {each: 3/hour per node}}]" + web + "<<|${1}>>",
		`add (tenant: \{client: true\})`, []visit{{send: 10, request: "GET /|X-Tenant: invented-#", passes: 3}, {send: 1, request: "GET /", from: otherGuest, passes: 1}},
	}, {
		"no name for a tenant", "budgets: [{name: api, limit: 1000/s, tenants: {named: [{name: acme, limit: blocked}]}}]" + web + "<<|${1}>>",
		`add (tenant: \{.*?\}) to the listener, and list the proxy that overwrites that header`, []visit{{send: 5, request: "GET /|X-Tenant: acme"}, {send: 5, request: "GET /|X-Tenant: b", passes: 5}},
	}, {
		"a key that nothing reads", "budgets: [{name: api, limit: 1000/s, tenants: {each: 3/s per node<<|, ${1}>>}}]" + web + "tenant: {client: true, key: X-User}",
		`add (fair: true) to its tenants`, []visit{flood("GET /|X-User: invented-#", 28, 34)},
	}, {
		"a pattern as a tenant", "budgets: [{name: api, limit: 1000/s, tenants: {named: [<<{name: 'a*', limit: blocked}|{name: a1, limit: blocked}, {name: a2, limit: blocked}>>]}}]" + web + "tenant: {header: X-Tenant}",
		"list each tenant", []visit{{send: 4, request: "GET /|X-Tenant: a#", passes: 2}},
	}, {
		"spaces around a tenant", "budgets: [{name: api, limit: 1000/s, tenants: {named: [{name: '<< a|a>>', limit: blocked}]}}]" + web + "tenant: {header: X-Tenant}",
		"remove the spaces", []visit{{send: 4, request: "GET /|X-Tenant: a"}},
	}, {
		"an address in another spelling", "budgets: [{name: api, limit: 1000/s, tenants: {named: [{name: '<<2001:db8::1|${1}>>', limit: blocked}]}}]" + web,
		`as a tenant; fix: write (\S+)`, []visit{{send: 5, request: "GET /", from: "2001:db8::#"}, {send: 1, request: "GET /", passes: 1}},
	}})
}

func TestWhatAListenerCannotSeeGetsAFixThatEnforcesIt(t *testing.T) {
	const (
		backends = `backends: [{url: "http://127.0.0.1:9000"}]`
		bare     = "\nlisteners:\n  - name: web\n    listen: 127.0.0.1:8080\n    "
		checks   = bare + "trusted_hops: 1\n    <<check: {enabled: true}|" + backends + ">>\n    "
		proxy    = "through a listener with backends"
	)
	hosts := fileOf(t, "a.shop.example,5/hour\n")
	follow(t, []followed{{
		"concurrent", "key_limits: [{name: k, per: {client: true}, concurrent: 2}]" + checks, proxy,
		[]visit{{send: 10, request: "GET /?ms=1000", every: soon, passes: 2}},
	}, {
		"count_status", "key_limits: [" + threeEach + ", count_status: [401]}]" + checks, proxy,
		[]visit{{send: 10, request: "GET /", passes: 10}, {send: 3, request: "GET /?status=401"}, {send: 5, request: "GET /"}},
	}, {
		"wait", "key_limits: [{name: k, per: {client: true}, limit: 10/s, burst: 1}]" + checks + "wait: 1s", proxy,
		[]visit{{send: 5, request: "GET /", passes: 5}, flood("GET /", 95, 112)},
	}, {
		"an optional header", "key_limits: [" + threeEach + ", match: {header: {X-Plan: free}}}, <<|{name: all, per: {client: true}, limit: 10/hour}>>]" + bare + backends,
		"add a limit for each address that covers those requests", []visit{{send: 5, request: "GET /|X-Plan: free", passes: 3}, {send: 50, request: "GET /|X-Plan: invented-#", passes: 7}},
	}, {
		"hosts as a header", keyLimits(fmt.Sprintf("{name: k, per: <<{header: Host}|${1}>>, limit: 3/hour, keys_file: %q}", hosts)), `write (\{host: true\})`,
		[]visit{{send: 10, request: "GET /|Host: invented-#.example", passes: 3}, {send: 10, request: "GET /|Host: A.shop.example", passes: 5}},
	}})
}

func TestTheFixesForAClearanceServeVisitorsInAFlood(t *testing.T) {
	const (
		challenge = "clearance: {challenge: true}"
		classes   = "budgets: [{name: api, limit: 10/s, classes: [{name: cleared, reserve: 60%}, {name: rest, reserve: 40%}]}]" + siteListener + "budget: api\n    default: {class: rest}\n    "
		byClass   = ", classes: [{name: cleared, reserve: 60%, ${1}}, {name: rest, reserve: 40%}]"
		perHost   = "{name: k, per: {host: true}, limit: 10/s"
	)
	for name, c := range map[string]struct{ file, advice string }{
		"a rule":      {classes + "rules: [{match: {cleared: true}, class: cleared}]\n    <<|${1}>>", `add (clearance: \{.*\})`},
		"a key limit": {keyLimits(perHost+strings.Replace(byClass, "${1}", "match: {cleared: true}", 1)+"}") + "<<|${1}>>", `add (clearance: \{.*\})`},
		"a challenge": {keyLimits(perHost+"<<|"+byClass+">>}") + challenge, `add a class with (match: .*)`},
	} {
		t.Run(name, func(t *testing.T) {
			head := fmt.Sprintf(siteHead, t.TempDir())
			file := edited(t, c.file, c.advice, checked(t, head+unedited(c.file)))
			if said := checked(t, head+file); said != "" {
				t.Fatalf("after the fix: %s", said)
			}
			withSite(t, file, func(s site) {
				response, _ := s.request("GET /?clear=true", otherGuest)
				cookie := response.Cookies()[0]
				s.duringFlood("GET /|Cookie: "+cookie.Name+"=invented-#", func() {
					s.judge(visit{send: 40, request: "GET /|Cookie: " + cookie.Name + "=" + cookie.Value, from: otherGuest, every: 250 * time.Millisecond, passes: 39, atMost: 40})
				})
			})
		})
	}
}

func TestTheFixForUnusedPricesLimitsTheDollars(t *testing.T) {
	const (
		prices = "prices: {models: {m: {input: 1, output: 10}}}\n"
		call   = "POST /v1/chat/completions?tokens=100000"
	)
	dollars := keyLimits("{name: k, per: {client: true}, limit: <<$3|$$3>>/day}") + "budget: api\n    <<|${2}>>"
	follow(t, []followed{{
		"no budget in tokens", prices + "budgets: [{name: api, limit: 1000/s}<<|, ${1}>>]\n" + dollars,
		`add (\{name.*?\}) to budgets.*(charges: \[.*?\])`, []visit{{send: 10, request: call, every: time.Second, passes: 3, atMost: 4}},
	}, {
		"a budget with another name", prices + "budgets: [{name: api, limit: 1000/s}, {name: words, limit: 1G tokens/s}]" + siteListener + "budget: api\n    <<|${1}>>",
		`no listener measures tokens.*(charges: \[.*?\])`, []visit{{send: 3, request: call, passes: 3}},
	}})
}

// Virtual time begins at midnight in UTC, which is 19:00 in New York.
func TestACityAsTheTimeZoneRenewsAQuotaAtItsMidnight(t *testing.T) {
	for _, zone := range []string{"EST", "Etc/GMT-5"} {
		file := strings.Replace(fmt.Sprintf(siteHead, t.TempDir()), "single", "time_zone: <<"+zone+"|America/New_York>>, single", 1) + keyLimits("{name: k, per: {client: true}, limit: 3/day}")
		file = edited(t, file, "write a city", checked(t, unedited(file)))
		if said := checked(t, file); said != "" {
			t.Fatal(said)
		}
		withWholeFile(t, "", file, func(s site) {
			s.judge(visit{send: 5, request: "GET /", passes: 3})
			if response, _ := s.request("GET /", "198.51.100.1"); !strings.HasPrefix(response.Header.Get("Retry-After"), "179") {
				t.Errorf("the quota renews after %s s, want nearly five hours", response.Header.Get("Retry-After"))
			}
		})
	}
}
