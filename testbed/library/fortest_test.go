package library

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/subak-io/subak"
	"github.com/subak-io/subak/enforce/limit"
)

func openForTest(t *testing.T, src subak.Source) *subak.Node {
	t.Helper()
	n, err := subak.OpenForTest(src)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := n.Close(t.Context()); err != nil { // that context has ended by now
			t.Error(err)
		}
	})
	return n
}

func drain(class *limit.Class) (admitted int) {
	for class.Decide(limit.Call{Tenant: "ann"}).OK {
		admitted++
	}
	return admitted
}

func TestANodeForTestsStartsAsAfterARest(t *testing.T) {
	const production = `
cluster: {name: shop, data_dir: /nonexistent/subak}
nodes: [{name: a}, {name: b}, {name: c}]
gossip: {seeds: ["127.0.0.1:1"]}
budgets:
  - {name: origin, `
	for _, budget := range []string{
		"limit: 10/s",
		"limit: 10/s, burst: 5s, takeover: 50%",
		"limit: 100/min",
		"limit: 6000/min, typical_cost: 10",
		"limit: 100/s, adapt: {}",
		"limit: 100/s, tenants: {fair: true}",
		"limit: 100/s, tenants: {each: 10%}",
		"limit: 100/s, tenants: {named: [{name: ann, limit: 7/s}]}",
		"limit: 100/s, allowances: [100000/day]",
		"limit: 100/s, classes: [{name: default, reserve: 60%}, {name: low, reserve: 40%}]",
	} {
		t.Run(budget, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				src, began := subak.YAML(production+budget+"}"), time.Now()
				fresh, rested := openForTest(t, src), openForTest(t, src)
				if took := time.Since(began); took > 100*time.Millisecond {
					t.Errorf("opening took %v", took)
				}
				got := drain(classOf(t, fresh, "default"))
				time.Sleep(10 * time.Second)
				if want := drain(classOf(t, rested, "default")); got != want || got == 0 {
					t.Errorf("%d calls pass at once, and %d after a rest", got, want)
				}
			})
		})
	}
}

func TestANodeForTestsEarnsTokensInVirtualTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		class := classOf(t, openForTest(t, subak.Config{Budgets: []subak.Budget{{Name: "origin", Limit: "10/s"}}}), "default")
		first := drain(class)
		time.Sleep(501 * time.Millisecond) // a bucket rounds down
		if second := drain(class); first != 10 || second != 5 {
			t.Errorf("%d calls pass at once and %d after half a second, want 10 and 5", first, second)
		}
	})
}

func TestMistakesInAKeyLimitAreNamed(t *testing.T) {
	for _, per := range []string{"user", "header", "header:", "tenant:ann", ""} {
		_, err := subak.OpenForTest(subak.Config{KeyLimits: []subak.KeyLimit{{Name: "user", Limit: "1/s", Per: []string{per}}}})
		if err == nil || !strings.Contains(err.Error(), "key_limits[0].per") {
			t.Errorf("Per %q: %v", per, err)
		}
	}
}

func TestANodeFitsIntoItsProgramsMetricsAndLog(t *testing.T) {
	var log bytes.Buffer
	n, err := subak.Open(t.Context(), single(), subak.Options{Node: "ams", Log: slog.New(slog.NewTextHandler(&log, nil))})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := (prometheus.Gatherers{prometheus.DefaultGatherer, n.Metrics()}).Gather(); err != nil {
		t.Error(err)
	}
	if err := n.Close(t.Context()); err != nil || strings.Contains(log.String(), "decides nothing") || strings.Contains(log.String(), "--node") {
		t.Errorf("%v\n%s", err, &log)
	}
}
