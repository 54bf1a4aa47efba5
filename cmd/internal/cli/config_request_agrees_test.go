package cli

import (
	"bufio"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"math"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/internal/base/memnet"
	"github.com/subak-io/subak/internal/base/tier"
	"github.com/subak-io/subak/internal/dryrun"
)

// The test counts each key as config check names it, up to the amount that it states. From that, it predicts
// the status of each request and the change of the node's metrics, and at last what subak key shows.
func TestConfigCheckSaysWhatANodeChargesForARequest(t *testing.T) {
	const requests = 25
	seeds, seen := tier.Pick(4, 20, 400), map[string]int{}
	for seed := range seeds {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := generator{rand.New(rand.NewPCG(uint64(seed), 1))}
				c := newComparison(t, g, seed, seen)
				for range requests {
					c.compare(g.request())
				}
				c.compareKeys()
			})
		})
	}
	t.Log(seen)
	for _, outcome := range []string{"200", "400", "429", "exempt", "several charges", "excepted", "class", "plan", "keys_file", "X-Forwarded-For", "CF-Connecting-IP"} {
		if seen[outcome] == 0 && seen["seeds"] == seeds { // -run may select one seed
			t.Errorf("no request had the outcome %s", outcome)
		}
	}
}

// comparison has a running node, and what config check has said of the requests that it got.
type comparison struct {
	*virtualNode
	file, text string
	used       map[[2]string]int64 // by key limit and key
	counters   map[string]int64    // after the last request
	seen       map[string]int      // how often each kind of outcome has occurred
}

func newComparison(t *testing.T, g generator, seed int, seen map[string]int) *comparison {
	t.Cleanup(func() { time.Sleep(2 * time.Minute) }) // memberlist's last goroutines end only with their timeouts
	dir := t.TempDir()
	keysFile := filepath.Join(dir, "hosts.csv")
	c := &comparison{file: filepath.Join(dir, "subak.yaml"), text: g.configuration(t, seed, keysFile), used: map[[2]string]int64{}, seen: seen}
	for name, text := range map[string]string{c.file: c.text, keysFile: hostsFile} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	c.virtualNode = startVirtualNode(t, memnet.New(1), time.Now().Add(-time.Hour), c.text)
	time.Sleep(10 * time.Second) // the budgets' buckets begin empty
	c.counters = c.readCounters()
	seen["seeds"]++
	return c
}

func (c *comparison) compare(r clientRequest) {
	said := subak(c.t, nil, append([]string{"config", "check", "--json", c.file}, r.arguments()...)...)
	var checked checkResult
	if err := json.Unmarshal([]byte(said.out), &checked); err != nil || len(checked.Request) != len(frontends) {
		c.t.Fatalf("%q: %+v: %v\n%s", r.arguments(), said, err, c.text)
	}
	for i, result := range checked.Request {
		wantStatus, want := c.predict(&result)
		status, got := c.send(i, r)
		if result.Status == 0 && wantStatus == http.StatusTooManyRequests && len(got) > 0 { // the node may stop at the first limit that refuses
			maps.DeleteFunc(want, func(name string, _ int64) bool { return got[name] == 0 })
		}
		if wantStatus != http.StatusOK { // a limit in shadow mode reports its refusals in any case
			maps.DeleteFunc(got, func(name string, _ int64) bool {
				return strings.HasSuffix(name, " admitted") && isShadow(&result, name)
			})
		}
		if result.Status != 0 { // an ambiguous or blocked key counts as refused, and a malformed path nowhere
			maps.DeleteFunc(got, func(name string, _ int64) bool { return strings.HasSuffix(name, " refused") })
		}
		if status != wantStatus || !maps.Equal(got, want) {
			explained, _ := json.Marshal(result)
			c.t.Fatalf("%q at %s:\n got %d %v\nwant %d %v\n%s\n%s", r.arguments(), result.Listener, status, got, wantStatus, want, explained, c.text)
		}
		c.checkReasons(&result)
		c.seen[strconv.Itoa(status)]++
	}
}

func isShadow(result *dryrun.Result, counter string) bool {
	return slices.ContainsFunc(result.KeyLimits, func(l dryrun.KeyLimit) bool { return l.Shadow && strings.HasPrefix(counter, l.Name+" ") })
}

// predict returns the status of a request, and by how much each counter grows.
func (c *comparison) predict(result *dryrun.Result) (status int, growth map[string]int64) {
	refused, admitted := map[string]int64{}, map[string]int64{}
	if result.Status != 0 {
		return result.Status, refused
	}
	applying := slices.DeleteFunc(slices.Clone(result.KeyLimits), func(l dryrun.KeyLimit) bool { return !l.Applies })
	for _, l := range applying {
		if !l.Shadow && c.used[[2]string{l.Name, *l.Key}]+l.Cost > unitsOf(l.Amount) {
			refused[l.Name+" refused"] = 1
		}
		admitted[l.Name+" admitted"] = 1
		if l.Class != "" {
			admitted[l.Name+" "+l.Class+" admitted"] = 1
		}
	}
	if len(refused) > 0 {
		return http.StatusTooManyRequests, refused
	}
	for _, l := range applying {
		if !l.Shadow && l.Class == "" && l.Amount != "unlimited" {
			c.used[[2]string{l.Name, *l.Key}] += l.Cost
		}
	}
	for _, charge := range result.Charges {
		admitted[charge.Budget+" "+charge.Class+" units"] += charge.Cost
	}
	return http.StatusOK, admitted
}

func unitsOf(amount string) int64 {
	number, _, _ := strings.Cut(amount, "/")
	units, _ := strconv.ParseInt(number, 10, 64)
	return cmp.Or(map[string]int64{"unlimited": math.MaxInt64}[amount], units)
}

// checkReasons checks that whatever does not apply has a reason, and notes the kinds of outcome.
func (c *comparison) checkReasons(result *dryrun.Result) {
	note := func(outcome string, happened bool) {
		if happened {
			c.seen[outcome]++
		}
	}
	note("exempt", result.Exempt != "")
	note("several charges", len(result.Charges) > 1)
	note(result.Client.Header, result.Client.Header != "")
	for i, rule := range result.Rules {
		if !rule.Applies && rule.Unmet == nil && !slices.ContainsFunc(result.Rules[:i], func(r dryrun.Rule) bool { return r.Applies || r.Unmet == nil }) {
			c.t.Errorf("no reason against rule %d: %+v\n%s", i, result, c.text)
		}
	}
	for _, l := range result.KeyLimits {
		note(l.Source, l.Applies)
		note("class", l.Class == "first" || l.Class == "second")
		note("excepted", slices.ContainsFunc(l.Missed, func(m dryrun.Missed) bool { return m.Except != "" }))
		if !l.Applies && l.Missed == nil || slices.ContainsFunc(l.Missed, func(m dryrun.Missed) bool { return m.Unmet == nil && m.Except == "" }) {
			c.t.Errorf("no reason in %+v\n%s", l, c.text)
		}
	}
}

// send returns the status of a request at a listener, and the counters that have grown.
func (c *comparison) send(listener int, r clientRequest) (status int, growth map[string]int64) {
	conn, err := c.network.Dial(c.t.Context(), "tcp", fmt.Sprint("127.0.0.1:", firstPort+listener))
	c.must(err)
	defer conn.Close()
	_, err = io.WriteString(conn, r.onTheWire(frontends[listener]))
	c.must(err)
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	c.must(err)
	c.must(response.Body.Close())
	synctest.Wait()
	before := c.counters
	c.counters, growth = c.readCounters(), map[string]int64{}
	for name, n := range c.counters {
		if n != before[name] {
			growth[name] = n - before[name]
		}
	}
	return response.StatusCode, growth
}

var (
	budgetCounter = regexp.MustCompile(`^budget_class_admitted_units_total\{budget="(\w+)",class="(\w+)"\} (\d+)`)
	keyCounter    = regexp.MustCompile(`^budget_key(?:_class)?_requests_total\{(?:class="(\w+)",)?limit="(\w+)",result="([\w-]+)"\} (\d+)`)
)

// readCounters reads the node's metrics under names such as "api low units" and "limit0 refused".
func (c *comparison) readCounters() map[string]int64 {
	counters := map[string]int64{}
	add := func(name, value string) {
		n, err := strconv.ParseInt(value, 10, 64)
		c.must(err)
		counters[strings.Join(strings.Fields(name), " ")] += n
	}
	for line := range strings.Lines(c.metrics()) {
		if m := budgetCounter.FindStringSubmatch(line); m != nil {
			add(m[1]+" "+m[2]+" units", m[3])
		} else if m := keyCounter.FindStringSubmatch(line); m != nil {
			add(m[2]+" "+m[1]+" "+cmp.Or(map[string]string{"shadowed": "admitted", "blocked": "refused"}[m[3]], m[3]), m[4])
		}
	}
	return counters
}

// compareKeys checks that subak key finds each count under the text that config check has printed.
func (c *comparison) compareKeys() {
	for key, want := range c.used {
		if key[1] == "" || want == 0 { // only a fingerprint names the empty key
			continue
		}
		shown := c.pipe("", "key", "show", key[0], key[1], "--json")
		if !regexp.MustCompile(fmt.Sprintf(`"used": %d\b`, want)).MatchString(shown) {
			c.t.Errorf("key %q: want %d used, got %s\n%s", key, want, shown, c.text)
		}
		c.seen["keys shown"]++
	}
}
