package cli

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"
)

// noticeTime is how long the status may take to show what a node has just been told.
const noticeTime = 3 * time.Second

// obey runs the command that the status prints, with value in place of NEW_RATE or NEW_AMOUNT. The pattern's
// group is the command without "subak".
func (s site) obey(pattern, value string) {
	s.t.Helper()
	status := s.status()
	found := regexp.MustCompile(pattern).FindStringSubmatch(status)
	if found == nil {
		s.t.Fatalf("want the advice %q in: %s", pattern, status)
	}
	args := strings.Fields(strings.NewReplacer("NEW_RATE", value, "NEW_AMOUNT", value).Replace(found[1]))
	if out := s.pipe("", args...); !strings.HasPrefix(out, "exit 0") {
		s.t.Fatalf("%s: %s", args, out)
	}
	time.Sleep(noticeTime)
}

// edit follows the status's advice in the file, and reloads it.
func (s site) edit(file, advice string) {
	s.t.Helper()
	file = s.head + edited(s.t, file, advice, s.status())
	if said := checked(s.t, file); said != "" {
		s.t.Errorf("after the fix: %s", said)
	}
	s.reload(file)
	time.Sleep(noticeTime)
}

func (s site) wantGone(words string) {
	s.t.Helper()
	if status := s.status(); strings.Contains(status, words) {
		s.t.Errorf("after its fix, the status still says %q: %s", words, status)
	}
}

func TestTheCommandForMoreRaisesOnlyItsBudget(t *testing.T) {
	const file = "budgets: [{name: api, limit: 10/s}, {name: other, limit: 10/s}]" + siteListener + "budget: api\n    rules: [{match: {path: /other}, budget: other}]"
	withSite(t, file, func(s site) {
		s.judge(flood("GET /", 95, 111))
		s.obey(`If the backend can take more: subak (limit api NEW_RATE --pin)`, "40/s")
		s.reload(s.head + file)
		s.judge(flood("GET /", 380, 441), flood("GET /other", 95, 111))
	})
}

func TestTheCommandForMoreRaisesOnlyItsKeyAndKeepsItsQuota(t *testing.T) {
	withSite(t, keyLimits("{name: k, per: {header: X-Key}, limit: [3/min, 20/day]}"), func(s site) {
		s.judge(flood("GET /|X-Key: a", 3, 0))
		s.obey(`To give the key more.*?: subak (key set \S+ \S+ NEW_AMOUNT --keep)`, "15/min")
		s.judge(flood("GET /|X-Key: a", 12, 0), flood("GET /|X-Key: b", 3, 0))
		time.Sleep(time.Minute)
		s.judge(flood("GET /|X-Key: a", 5, 0))
	})
}

const (
	emptyKeyWarning = "The empty key"
	keyLimit        = "{name: k, per: {header: X-Key}, limit: 3/hour"
)

func TestEachFixForTheEmptyKeyEndsItsWarning(t *testing.T) {
	const preflight = "OPTIONS /|Origin: https://app.example|Access-Control-Request-Method: GET"
	keyHolds := visit{send: 10, request: "GET /|X-Key: a", from: crowd, passes: 3}
	t.Run("an amount", func(t *testing.T) {
		withSite(t, keyLimits(keyLimit+"}"), func(s site) {
			s.judge(flood("GET /", 3, 0))
			s.obey(`an amount of its own: subak (key set \S+ \S+ NEW_AMOUNT --keep)`, "10/hour")
			s.judge(flood("GET /", 7, 0), keyHolds)
			s.wantGone(emptyKeyWarning)
		})
	})
	t.Run("a limit for each address", func(t *testing.T) {
		file := keyLimits(keyLimit+`<<|, match: {header: {X-Key: "*"}}>>}`, "<<|"+threeEach+", match: {without_header: [X-Key]}}>>")
		withSite(t, unedited(file), func(s site) {
			s.judge(flood("GET /", 3, 0))
			s.edit(file, "match only requests that have the key, and give the others a limit for each address")
			s.wantGone(emptyKeyWarning)
			s.judge(visit{send: 20, request: "GET /", from: crowd, passes: 20}, flood("GET /", 3, 0), keyHolds,
				visit{send: 20, request: "GET /|X-Key: ", from: otherGuest, atMost: 3})
		})
	})
	t.Run("preflights", func(t *testing.T) {
		file := keyLimits(keyLimit+"<<|, ${1}>>}", "<<|{name: preflights, per: {client: true}, limit: 30/hour, match: {method: [OPTIONS]}}>>")
		withSite(t, unedited(file), func(s site) {
			s.judge(flood(preflight, 3, 0))
			s.edit(file, `add (match: \{except: .*?\}\}) to this limit, and give OPTIONS a limit for each address`)
			s.wantGone(emptyKeyWarning)
			s.judge(visit{send: 20, request: preflight, from: crowd, passes: 20}, flood(preflight, 30, 0), keyHolds,
				visit{send: 5, request: "OPTIONS /?_method=POST|X-Key: a", from: otherGuest})
		})
	})
}

func TestTheFixesForATenantAndAnAllowanceLetTheirRequestsPass(t *testing.T) {
	const web = siteListener + "budget: api\n    tenant: {header: X-Tenant}"
	for name, c := range map[string]struct {
		budget, advice string
		before, after  visit
	}{
		"own limit": {"tenants: {named: [{name: a, limit: <<2/s|10/s>>}]}", "should get more, change its entry", flood("GET /|X-Tenant: a", 19, 23), flood("GET /|X-Tenant: a", 95, 111)},
		"allowance": {"tenants: {fair: true}, allowances: [<<50|500>>/day]", "(?i)raise it", flood("GET /", 50, 0), visit{send: 100, request: "GET /", every: soon, passes: 100}},
	} {
		t.Run(name, func(t *testing.T) {
			file := "budgets: [{name: api, limit: 1000/s, " + c.budget + "}]" + web
			withSite(t, unedited(file), func(s site) {
				s.judge(c.before)
				s.edit(file, c.advice)
				s.judge(c.after)
				s.wantGone("ALARM")
			})
		})
	}
}

func TestEachFixForAThrottlingOriginEndsItsAlarm(t *testing.T) {
	for name, budget := range map[string]string{"adapt": "50/s<<|, ${1}>>", "a lower limit": "<<50/s|5/s>>"} {
		t.Run(name, func(t *testing.T) {
			file := "budgets: [{name: api, limit: " + budget + "}]" + siteListener + "budget: api"
			withSite(t, unedited(file), func(s site) {
				s.send(visit{send: 4500, request: "GET /?status=429", every: 2 * soon})
				s.edit(file, `set (adapt: true) on the budget, or lower its limit`)
				if name == "adapt" {
					s.send(flood("GET /?status=429", 0, 0))
				}
				s.judge(visit{send: 200, request: "GET /", every: soon, passes: 1, atMost: 50})
				s.wantGone("ALARM")
			})
		})
	}
}

func TestALargerKeyTableEndsItsAlarm(t *testing.T) {
	file := strings.Replace(fmt.Sprintf(siteHead, t.TempDir()), "node: {", "node: {key_table: <<10000|100000>>, ", 1) + keyLimits(threeEach+"}")
	withWholeFile(t, "", unedited(file), func(s site) {
		for i := range 11000 {
			s.request("GET /", fmt.Sprintf("10.0.%d.%d", i/250, i%250))
		}
		time.Sleep(noticeTime)
		s.edit(file, "raise node.key_table and reload")
		s.wantGone("table of keys is full")
		// Until the evicted counts would have ended, a new key may be taken for one of them, which had used 1.
		s.judge(visit{send: 10, request: "GET /", passes: 2, atMost: 3})
		time.Sleep(time.Hour)
		s.judge(visit{send: 10, request: "GET /", from: "198.51.100.2", passes: 3})
	})
}

func TestEachFixForARemovedClassEndsItsAlarm(t *testing.T) {
	const (
		classes = "budgets: [{name: api, limit: 10/s, classes: [{name: paid, reserve: 80%}, {name: free, reserve: 20%}]}]"
		without = "budgets: [{name: api, limit: 10/s, classes: [{name: free, reserve: 100%}]}]"
		web     = siteListener + "budget: api\n    default: {class: free}\n    "
		paid    = "rules: [{match: {path: /paid}, class: paid}]"
	)
	removeClass := func(s site) {
		if out := s.pipe("", "apply", "-f", fileOf(s.t, without), "--yes"); !strings.HasPrefix(out, "exit 0") {
			s.t.Fatal(out)
		}
		time.Sleep(10 * time.Second)
	}
	withSite(t, classes+web+paid, func(s site) {
		removeClass(s)
		edited(s.t, "", "to restore the classes, run subak apply -f FILE --revert with this node's file", s.status())
		s.pipe("", "apply", "-f", fileOf(s.t, s.head+classes+web+paid), "--revert", "--yes")
		time.Sleep(10 * time.Second)
		s.wantGone("ALARM")
		s.duringFlood("GET /", func() {
			s.judge(visit{send: 50, request: "GET /paid", from: otherGuest, every: 200 * time.Millisecond, passes: 48, atMost: 50})
		})
	})
	withSite(t, classes+web+paid, func(s site) {
		removeClass(s)
		s.edit(without+web+"<<"+paid+"|>>", "to do without them, edit its rules and reload")
		s.wantGone("ALARM")
		s.judge(flood("GET /paid", 95, 111))
	})
}

func TestTheCommandThatUndoesAMistakeRestoresTheLimit(t *testing.T) {
	const file = "budgets: [{name: api, limit: 40/s}]" + siteListener + "budget: api"
	withSite(t, file, func(s site) {
		s.reload(s.head + strings.Replace(file, "40/s", "40/min", 1))
		s.send(flood("GET /", 0, 0))
		s.obey(`To undo it at once: subak (limit api \S+ --pin)`, "")
		s.judge(flood("GET /", 380, 441))
		s.wantGone("To undo")
	})
}

func TestACorrectedFileOfKeysEndsItsAlarm(t *testing.T) {
	const lines = "a.example,5/hour\nb.example,<<many|7/hour>>\n"
	path := fileOf(t, "a.example,5/hour\nb.example,4/hour\n")
	withSite(t, keyLimits(fmt.Sprintf("{name: k, per: {host: true}, limit: 3/hour, keys_file: %q}", path)), func(s site) {
		s.must(os.WriteFile(path, []byte(unedited(lines)), 0o600))
		time.Sleep(10 * time.Second)
		s.must(os.WriteFile(path, []byte(edited(s.t, lines, "skipped line 2.*write an amount", s.status())), 0o600))
		time.Sleep(10 * time.Second)
		s.wantGone("ALARM")
		s.judge(flood("GET /|Host: b.example", 7, 0))
	})
}

func TestUnfreezingANodeLetsItBorrowAgain(t *testing.T) {
	withCountingCluster(t, "", func(c *countingCluster) {
		n := c.nodes[0]
		passing := func() (passed int) {
			for end := time.Now().Add(10 * time.Second); time.Now().Before(end); {
				passed += boolToInt(n.call(""))
				time.Sleep(2 * soon)
			}
			return passed
		}
		n.pipe("", "freeze")
		frozen := passing()
		site{virtualNode: n}.obey(`To end that, run there: subak (unfreeze)`, "")
		if got := passing(); frozen > 240 || got < 340 || got > 441 {
			t.Errorf("in 10 s of 40/s, %d requests passed while the node was frozen, and %d afterwards", frozen, got)
		}
		site{virtualNode: n}.wantGone("is frozen")
	})
}
