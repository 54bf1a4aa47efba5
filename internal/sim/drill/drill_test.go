package drill

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/internal/base/memnet"
	"github.com/subak-io/subak/internal/config"
)

const (
	head    = "cluster: {name: shop, data_dir: data}\ngossip: {seeds: [\"127.0.0.1:7946\"]}\n"
	three   = "nodes: [{name: ams, weight: 2}, {name: fra, weight: 4}, {name: sin, weight: 4}]\n"
	auto    = "nodes: auto\n"
	classes = "budgets: [{name: api, limit: 30/s, classes: [{name: paid, reserve: 70%}, {name: free, reserve: 30%}]}]\n"
	perKey  = "key_limits: [{name: per-key, per: {header: X-Api-Key}, limit: 60/min}]\n"
)

func newPlan(t *testing.T, text string, phases ...string) *Plan {
	t.Helper()
	cfg, err := config.Parse("subak.yaml", []byte(head+text))
	if err != nil {
		t.Fatal(err)
	}
	if cfg.Nodes.Auto() {
		cfg.Membership.MaxNodes = 3 // faster than five
	}
	p, err := NewPlan(cfg, Options{Phases: phases, Seed: 1})
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func runDrill(t *testing.T, text string, phases ...string) (r *Report, printed string) {
	t.Helper()
	r, err := newPlan(t, text, phases...).Run(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	if err := r.Text(&out); err != nil {
		t.Fatal(err)
	}
	return r, out.String()
}

func TestACrashIdlesTheNodesPartAndLeavesNoFile(t *testing.T) {
	tmp := t.TempDir()
	t.Setenv("TMPDIR", tmp)
	r, printed := runDrill(t, three+classes+perKey, crash)
	budget, key := r.Limits[0].Results[0], r.Limits[1].Results[0]
	if !r.OK || budget.Rate < 16 || budget.Rate > 19 || budget.CentralRate < 29 || budget.FirstClass.Guaranteed < 200 {
		t.Errorf("want 60 %% of 30/s, and a guarantee for the first class: %+v", budget)
	}
	if key.Fullest.Units != 36 || key.CentralFullest.Units != 60 {
		t.Errorf("want 60 %% of 60 requests: %+v", key)
	}
	for _, want := range []string{"a crash of fra idles", "Setting: takeover.", "Setting: conserved.", "Passed"} {
		if !strings.Contains(printed, want) {
			t.Errorf("no %q in\n%s", want, printed)
		}
	}
	if left, err := os.ReadDir(tmp); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v (%v)", left, err)
	}
}

func TestRegroupFailsAndIsNamed(t *testing.T) {
	r, printed := runDrill(t, auto+classes+perKey+"membership: {without_majority: regroup}\n", halves)
	if r.OK || len(r.Findings) != 2 || !strings.Contains(printed, "FAILED") {
		t.Fatal(printed)
	}
	for _, f := range r.Findings {
		if !f.Broken || f.Setting != "membership.without_majority" {
			t.Errorf("got %+v", f)
		}
	}
}

func TestRegroupIsNamedBesideALargeBurstAndALowRate(t *testing.T) {
	for limit, fails := range map[string]bool{"30/s, burst: 30s": true, "60/min": false} {
		r, printed := runDrill(t, auto+"budgets: [{name: api, limit: "+limit+"}]\nmembership: {without_majority: regroup}\n", halves)
		if passes := fails && r.OK; passes || !strings.Contains(printed, "Setting: membership.without_majority.") {
			t.Errorf("%s:\n%s", limit, printed)
		}
	}
}

func TestAPlanSaysWhatItCannotCompare(t *testing.T) {
	daily := newPlan(t, three+"budgets: [{name: api, limit: 1000/day}]\n")
	if notes := strings.Join(daily.Notes, "\n"); !strings.Contains(notes, "too few requests") {
		t.Errorf("a daily budget has the notes %q", notes)
	}
	attack, err := NewPlan(newPlan(t, three+classes).cfg, Options{Demand: [][]float64{{10, 0, 0}, {1e6, 0, 0}}})
	if err != nil || attack.limits[0].cost() != 1 || !strings.Contains(strings.Join(attack.Notes, "\n"), "class free is scaled down") {
		t.Errorf("with an attack in the trace, a request costs %d, and the notes are %q (%v)", attack.limits[0].cost(), attack.Notes, err)
	}
}

func TestAFlappingNodeMayAtMostDoubleADailyAmount(t *testing.T) {
	p := newPlan(t, three+"key_limits: [{name: k, per: {client: true}, limit: 100/day}]\n", flap)
	if got := p.limits[0].fullest(&p.Phases[0], nil).Bound; got != 200 {
		t.Errorf("the bound is %d", got)
	}
}

func TestAKeyMayExceedItsAmountOnlyByTheDocumentedExceptions(t *testing.T) {
	const classes = "classes: [{name: a, reserve: 50%, match: {path: /a}}, {name: b, reserve: 50%}]"
	for _, c := range []struct {
		fields, phase string
		want          int64
	}{
		{"limit: 100/day", halves, 0},
		{"limit: 100/day, conserved: false", halves, 100},
		{"limit: 100/day, conserved: false", flood, 0},
		{"limit: 2/s", flood, 2 + 3},
		{"limit: 2/s, " + classes, flood, 3*2 + 3},
	} {
		p := newPlan(t, three+"key_limits: [{name: k, per: {client: true}, "+c.fields+"}]\n", c.phase)
		l := p.limits[0].(*keyLimit)
		if got := l.fullest(&p.Phases[0], nil).Bound - l.most(p.length-agreement); got != c.want {
			t.Errorf("%s in %s: the excess is %d, want %d", c.fields, c.phase, got, c.want)
		}
	}
}

func TestVisitorsUseMuchOfADailyAmountAndAreGuaranteedNoMoreThanIt(t *testing.T) {
	p := newPlan(t, three+"key_limits: [{name: k, per: {client: true}, limit: 100/day}]\n", calm)
	if got := len(p.draw(&p.Phases[0])); got < 20 || got > 100 {
		t.Errorf("the visitors send %d requests", got)
	}
	guaranteed := p.limits[0].guaranteed(&p.Phases[0])
	for i := range 101 {
		if got := guaranteed(&request{stream: &stream{sender: visitors}}); got != (i < 100) {
			t.Errorf("request %d is guaranteed: %t", i+1, got)
		}
	}
}

func TestOnlyANoticeableExcessOfAKeyIsAFinding(t *testing.T) {
	p := newPlan(t, three+perKey, flood)
	for _, c := range []struct {
		units, central int64
		want           string
	}{{104, 100, ""}, {106, 100, "strict"}, {11, 10, ""}, {12, 10, "strict"}} {
		r := Result{Fullest: Window{Units: c.units}, CentralFullest: Window{Units: c.central}}
		if text, setting := p.limits[0].advise(&p.Phases[0], r); setting != c.want {
			t.Errorf("%d instead of %d: got %q, %q", c.units, c.central, text, setting)
		}
	}
}

func TestASingleNodeIsAFindingOnlyWhenItCrashes(t *testing.T) {
	cfg, err := config.Parse("subak.yaml", []byte("cluster: {name: shop, single: true}\nnodes: [{name: ams}]\n"+classes))
	if err != nil {
		t.Fatal(err)
	}
	p, err := NewPlan(cfg, Options{})
	if err != nil {
		t.Fatal(err)
	}
	for _, ph := range p.Phases {
		if text, setting := p.limits[0].advise(&ph, Result{requests: 1000}); (setting == "nodes") != (ph.Name == crash) {
			t.Errorf("%s: got %q, %q", ph.Name, text, setting)
		}
	}
}

// slowRestarts records the stops and starts of nodes that take some time to stop.
type slowRestarts struct {
	Cluster
	takes  time.Duration
	events []string
}

func (c *slowRestarts) Ready(int) bool { return true }

func (c *slowRestarts) Stop(node int) error {
	time.Sleep(c.takes)
	c.events = append(c.events, fmt.Sprint("stop ", node))
	return nil
}

func (c *slowRestarts) Start(node int, _ bool) error {
	c.events = append(c.events, fmt.Sprint("start ", node))
	return nil
}

func TestADeployRestartsEachNodeInTurnWhileThePhaseLasts(t *testing.T) {
	p := newPlan(t, three+classes, deploy)
	for takes, want := range map[time.Duration]string{
		time.Second:  "stop 1, start 1, stop 2, start 2, stop 0, start 0",
		p.length / 2: "stop 1, start 1, stop 2, start 2",
	} {
		synctest.Test(t, func(t *testing.T) {
			c := &slowRestarts{takes: takes}
			r := &run{ctx: t.Context(), plan: p, phase: &p.Phases[0], cluster: c, faultAt: time.Now(), serving: make([]atomic.Bool, len(p.nodes))}
			err := r.phase.inject(r)
			if got := strings.Join(c.events, ", "); got != want || err != nil {
				t.Errorf("with stops of %v: got %q, %v, want %q", takes, got, err, want)
			}
		})
	}
}

func TestWithSeedsByNameOnlyTheLargerSideTakesTheLimit(t *testing.T) {
	p := newPlan(t, auto+classes+"membership: {without_majority: regroup}\n", halves)
	p.cfg.Gossip.Seeds = []string{"subak.internal:7946"}
	r, err := p.Run(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	if got := r.Limits[0].Results[0].settledRate; r.OK || got < 35 || got > 45 {
		t.Errorf("got %.1f/s, want 30/s and one node's 10/s", got)
	}
}

// The mutant membership-lease/alone of chaos/mutants must fail this drill.
func TestRuleMembershipLease_ADrillKeepsTheLimitBesideARemovedNode(t *testing.T) {
	r, printed := runDrill(t, auto+classes, halves)
	got := r.Limits[0].Results[0]
	if !r.OK {
		t.Fatalf("checker \"drill\" objects at a peak of %.0f ppm: the origin got more than the bound\n%s", 1e6*got.Fullest.used(), printed)
	}
	if got.settledRate < 27 || !strings.Contains(printed, "Setting: membership.remove_after.") {
		t.Errorf("the majority should have taken the whole limit, and has %.1f/s\n%s", got.settledRate, printed)
	}
}

func TestTheJudgeObjectsToTooManyAndTooFewArrivals(t *testing.T) {
	p := newPlan(t, three+classes+perKey, flood)
	for _, c := range []struct {
		name                  string
		arrives               func(*request) bool
		exceeded, underserved bool
	}{
		{"all", func(*request) bool { return true }, true, false},
		{"visitors", func(q *request) bool { return q.visitor }, false, false},
		{"visitors at two nodes", func(q *request) bool { return q.visitor && q.node != 1 }, false, true},
	} {
		requests := p.draw(&p.Phases[0])
		for _, q := range requests {
			q.arrived, q.arrivedAt = c.arrives(q), q.at
		}
		results := p.judge(&p.Phases[0], requests)
		for i, r := range results {
			if r.Exceeded != c.exceeded || r.Underserved != c.underserved {
				t.Errorf("%s, limit %d: got %+v", c.name, i, r)
			}
		}
		if got := p.report([][]Result{results}).OK; got == (c.exceeded || c.underserved) {
			t.Errorf("%s: OK is %v", c.name, got)
		}
	}
}

func TestALargeFileIsScaledDownWithNotes(t *testing.T) {
	var text strings.Builder
	text.WriteString("key_limits: [{name: quota, per: {header: K}, limit: 5M/month}]\nnodes:\n")
	for i := range 100 {
		fmt.Fprintf(&text, "  - {name: n%03d}\n", i)
	}
	text.WriteString("budgets:\n")
	for i := range 300 {
		fmt.Fprintf(&text, "  - {name: b%d, limit: 100000/s, cells: [{node: n099, class: default, cap: 5/s}]}\n", i)
	}
	p := newPlan(t, text.String())
	notes := strings.Join(p.Notes, "\n")
	for _, want := range []string{"first 12 of 100 nodes", "first 6 of 300 budgets", "Budget b0 is scaled down", "quota is scaled down from 5000000/month"} {
		if !strings.Contains(notes, want) {
			t.Errorf("no %q in\n%s", want, notes)
		}
	}
	if n := len(p.draw(&p.Phases[2])); n > 6*admittedMax {
		t.Errorf("a phase has %d requests", n)
	}
	nodeConfig(t, p)
}

func nodeConfig(t *testing.T, p *Plan) *config.Config {
	t.Helper()
	m := Machine{Proxy: address(0, 80), Admin: address(0, 81), Origin: "http://127.0.1.1", DataDir: "own", First: true}
	for i := range p.nodes {
		m.Gossip = append(m.Gossip, address(i, 7946))
	}
	text, err := p.File(0, m)
	if err != nil {
		t.Fatal(err)
	}
	cfg, err := config.Parse("node.yaml", text)
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	return cfg
}

func TestTheNodesGetTheFilesSettings(t *testing.T) {
	p := newPlan(t, three+`protocol: {guard: 40ms}
budgets: [{name: api, limit: 600/min, takeover: 50%, shadow: true, tenants: {fair: true}, classes: [{name: a, reserve: 60%, borrow: 10%}, {name: b, reserve: 40%}]}]
key_limits:
  - {name: sliding, per: {client: true}, limit: [5/s, 100/hour], window: sliding, strict: true}
  - {name: bucket, limit: 2.5/s, burst: 7, conserved: false}
  - {name: slots, per: {client: true}, concurrent: 3}
`)
	got := nodeConfig(t, p)
	b, keys := got.Budgets[0], got.KeyPolicy()
	if b.Limit.String() != "600/min" || b.Takeover != config.Whole/2 || b.Shadow || !b.Classes[1].Tenants.Fair || b.Classes[0].Borrow != config.Whole/10 {
		t.Errorf("budget %+v", b)
	}
	if len(keys) != 2 || !keys[1].Sliding || !keys[1].Strict || keys[1].Default.String() != "5/s" || keys[0].Burst != 7 || !keys[0].Unconserved {
		t.Errorf("key limits %+v", keys)
	}
	if got.Protocol.Guard != 40*time.Millisecond || got.Cluster.DataDir != "own" || !slices.Equal(got.Nodes, p.cfg.Nodes) {
		t.Errorf("got %+v", got)
	}
	for _, want := range []string{"Budget api is drilled without shadow.", "Key limit sliding is drilled without longer amounts.", "Key limit slots is left out, because its limit is not an amount."} {
		if !slices.Contains(p.Notes, want) {
			t.Errorf("no %q in %q", want, p.Notes)
		}
	}
}

func TestAKilledNodeSendsNothingToTheOrigin(t *testing.T) {
	for _, killed := range []bool{false, true} {
		var q request
		p := &process{Endpoint: memnet.New(1).Attach(address(0, 7946)), origin: &Origin{requests: []*request{&q}}}
		if killed {
			p.Kill()
		}
		r := &http.Request{Header: http.Header{}}
		r.Header.Set(idHeader, "0")
		res, err := p.RoundTrip(r)
		if err == nil {
			res.Body.Close()
		}
		if q.arrived == killed || errors.Is(err, memnet.ErrKilled) != killed {
			t.Errorf("killed: %t, arrived: %t, %v", killed, q.arrived, err)
		}
	}
}

func TestAnInterruptedDrillEnds(t *testing.T) {
	p := newPlan(t, three+classes, deploy)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := p.runVirtual(ctx, &p.Phases[0]); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}

func TestNamesStayTextInTheReport(t *testing.T) {
	const name = "<script>x</script>"
	p := newPlan(t, three+classes, flood)
	r := p.report([][]Result{p.judge(&p.Phases[0], p.draw(&p.Phases[0]))})
	r.Nodes[0], r.Limits[0].Name, r.Limits[0].Unit, r.Phases[0].Title, r.Findings[0].Text = name, name, name, name, name
	var page bytes.Buffer
	if err := r.HTML(&page); err != nil || strings.Contains(page.String(), "<script") || !strings.Contains(page.String(), "<svg") {
		t.Errorf("%v\n%s", err, &page)
	}
}
