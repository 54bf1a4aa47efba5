//go:build linux && sick

package machines

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/fleet"
	"github.com/subak-io/subak/testbed/wan"
)

func TestASickNodeIsNoWorseThanADeadOne(t *testing.T) {
	t.Parallel()
	run := func(t *testing.T, fault func(*machine)) outcome {
		s := newSite(t, 4)
		// A node asks a near owner about each request, and holds tokens of a distant one. So the first
		// machine stays distant.
		s.near = s.machines[1:]
		s.cut()
		s.initEveryKind(s.machines)
		s.bootstrap(s.machines)
		return s.measure(everyKind(s.machines[:3], 4), func() { fault(s.machines[3]) })
	}
	table := newComparison(t, "is dead", run(t, (*machine).kill))
	for _, tc := range []struct {
		name  string
		fault func(*machine)
	}{
		{"is cut off for 4 s in every 8", flaps(4*time.Second, 8*time.Second)},
		{"pauses for 2 s in every 5", pauses(2*time.Second, 5*time.Second)},
		{"runs for 50 ms in every 750", pauses(700*time.Millisecond, 750*time.Millisecond)},
		{"is cut off for 1 s in every 2", flaps(time.Second, 2*time.Second)},
		{"loses 85 percent of its packets", losesPackets(85)},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			table.judge(t, tc.name, run(t, tc.fault))
		})
	}
}

// Each domain gets a fifth of its cap. Unlike the comparison above, this counts the requests before the demotion too.
func TestShortPausesOfOneNodeCostACalmDomainNothing(t *testing.T) {
	t.Parallel()
	s := newSite(t, 3)
	s.initEveryKind(s.machines)
	s.bootstrap(s.machines)
	domains := caller{"conserved", 2 * calmRate, func(turn int) request {
		to, key := draw(turn, s.machines[:2], calmRate)
		return request{to: to, port: 8080, host: domain(key), path: "/conserved"}
	}}
	outcome := make(chan served)
	go func() { outcome <- s.call(domains, time.Now(), 0) }()
	time.Sleep(warmUp)
	pauses(400*time.Millisecond, 700*time.Millisecond)(s.machines[2])
	if got := <-outcome; got.refused > 0 {
		t.Errorf("the healthy nodes refused %.2f %% of the requests", got.refused)
	}
}

// It is not parallel, because rows of 300 budgets take much CPU time.
func TestMachinesWithoutPowerAreNoWorseThanKilledNodes(t *testing.T) {
	const size, budgets, flooded = 6, 300, 300
	run := func(fault func(s *site, lost []*machine)) outcome {
		s := newSite(t, size)
		lost, healthy := s.machines[:2], s.machines[2:] // a node sends in the order of names, so the blocked sends come first
		s.init(s.machines)
		// The traffic changes so many budgets in each tick that the rows go over TCP.
		limits, rules := fmt.Sprintf("  - {name: flooded, limit: %d/s, takeover: 0%%}\n", flooded), "      - {match: {path: /flood}, budget: flooded}\n"
		for i := range budgets - 2 {
			limits += fmt.Sprintf("  - {name: b%d, limit: 12/s, takeover: 0%%}\n", i)
			rules += fmt.Sprintf("      - {match: {path: /%d}, budget: b%[1]d}\n", i)
		}
		s.insert(s.machines, "budgets:\n", limits)
		s.insert(s.machines, "    budget: api\n", "    rules:\n"+rules)
		s.bootstrap(s.machines)
		return s.measure(traffic{
			calm: []caller{{"budget", budgets, func(turn int) request {
				to, budget := draw(turn, healthy, budgets-2)
				return request{to: to, port: 8080, path: fmt.Sprint("/", budget)}
			}}},
			flood:    caller{"flood", flooded, func(int) request { return request{to: healthy[0], port: 8080, path: "/flood"} }},
			ownParts: flooded * len(healthy) / size,
		}, func() {
			fault(s, lost)
			for _, m := range lost {
				m.kill()
			}
		}, func() {
			least := faultLasts.Seconds() * float64(len(healthy))
			if sent, _ := rig.Metrics(healthy[0].get("/metrics")).Sum(`budget_gossip_sent_packets_total{via="reliable"}`); sent < least {
				t.Errorf("only %v messages went over TCP, so the test needs longer rows", sent)
			}
		})
	}
	table := newComparison(t, "two are killed", run(func(*site, []*machine) {}))
	table.judge(t, "two lose power", run(func(s *site, lost []*machine) { s.cut(lost...) }))
}

func TestAProgramWhoseLogBlocksIsNoWorseThanADeadOne(t *testing.T) {
	t.Parallel()
	program := buildProgram(t)
	run := func(fault, check func(embedded *machine)) outcome {
		s := newSite(t, 5)
		first, embedded, joiner := s.machines[:4], s.machines[3], s.machines[4]
		s.initEveryKind(first, "--auto")
		joiner.CopyFrom(t, embedded.Machine)
		embedded.node = embedded.Daemon(program + " " + embedded.Name + " >refused.log 2>subak.log")
		s.bootstrap(first)
		return s.measure(everyKind(s.machines[:3], len(s.machines)), func() {
			fault(embedded)
			joiner.join(joiner.Name) // each node logs that
		}, func() { check(embedded) })
	}
	blockLog := func(embedded *machine) { embedded.site.must(embedded.node.Signal(syscall.SIGUSR1)) }
	// The comparison alone would accept a node that its log has stopped.
	stillServes := func(embedded *machine) {
		if got := embedded.readyz(); !strings.HasPrefix(got, "ok") || strings.Contains(got, "does not answer") {
			t.Errorf("the program's readiness probe responds %q", got)
		}
		if status := embedded.site.machines[0].status(); !fleet.HasText(status, "5 of 5 nodes live") {
			t.Errorf("the peers have lost the program:\n%s", status)
		}
	}
	table := newComparison(t, "is dead", run((*machine).kill, func(*machine) {}))
	table.judge(t, "has a blocked log", run(blockLog, stillServes))
}

// The rates of everyKind and initEveryKind, in requests per second.
const (
	calmRate    = 40 // of each kind of limit; also the number of keys, so each gets a tenth of its limit
	floodedRate = 40 // the limit of the flooded budget
)

// initEveryKind gives the machines the files of the job edge, whose limit is conserved. It adds a listener
// with budgets as the job limit has them, a key limit, and a strict one. A request meets only one limit.
func (s *site) initEveryKind(machines []*machine, flags ...string) {
	s.initJob(machines, append(flags, "--job", "edge")...)
	s.insert(machines, "    per: {host: true}\n", "    match: {path: /conserved}\n")
	s.insert(machines, "key_limits:\n", `  - {name: per-key, match: {path: /key}, per: {header: X-Api-Key}, limit: 10/s}
  - {name: strict, match: {path: /strict}, per: {header: X-Api-Key}, limit: 10/s, strict: true}
`)
	s.insert(machines, "  - name: web\n", "    on_unknown: allow\n")
	s.insert(machines, "listeners:\n", fmt.Sprintf(`  - name: api
    listen: "0.0.0.0:8081"
    on_unknown: allow
    rules: [{match: {path: /budget}, budget: api}, {match: {path: /flood}, budget: flooded}]
    backends: [{url: %q}]
`, s.origin.url))
	s.insert(machines, "access_log: {requests: refused}\n", fmt.Sprintf(`budgets:
  - {name: api, limit: %d/s, takeover: 0%%}
  - {name: flooded, limit: %d/s, takeover: 0%%}
`, 10*calmRate, floodedRate))
	domains := "domain,limit\n"
	for i := range calmRate {
		domains += domain(i) + ",10/s\n"
	}
	for _, m := range machines {
		m.Write(s.t, "domains.csv", domains)
	}
}

func domain(i int) string { return fmt.Sprintf("site%d.example", i) }

// insert adds text to the machines' configuration, after a line that subak init has written.
func (s *site) insert(machines []*machine, after, text string) {
	s.t.Helper()
	for _, m := range machines {
		before, rest, found := strings.Cut(m.Read(s.t, "subak.yaml"), after)
		if !found {
			s.t.Fatalf("subak.yaml lacks %q:\n%s", after, before)
		}
		m.Write(s.t, "subak.yaml", before+after+text+rest)
	}
}

// everyKind is the traffic for initEveryKind, in a cluster of the given size.
func everyKind(healthy []*machine, size int) traffic {
	callerOf := func(name string, rate, keys int) caller {
		return caller{name, rate, func(turn int) request {
			to, key := draw(turn, healthy, keys)
			return request{to: to, port: 8081, path: "/" + name, header: http.Header{"X-Api-Key": {fmt.Sprint("customer", key)}}}
		}}
	}
	conserved := caller{"conserved", calmRate, func(turn int) request {
		to, key := draw(turn, healthy, calmRate)
		return request{to: to, port: 8080, host: domain(key), path: "/conserved"}
	}}
	return traffic{
		calm:     []caller{callerOf("budget", calmRate, 1), callerOf("key", calmRate, calmRate), callerOf("strict", calmRate, calmRate), conserved},
		flood:    callerOf("flood", floodedRate*3/2, 1),
		ownParts: floodedRate * len(healthy) / size,
	}
}

// draw chooses a node and a key at random, so that no key keeps step with the rhythm of a fault. All runs
// make the same choices.
func draw(turn int, nodes []*machine, keys int) (to *machine, key int) {
	random := rand.New(rand.NewPCG(1, uint64(turn)))
	return nodes[random.IntN(len(nodes))], random.IntN(keys)
}

func flaps(length, every time.Duration) func(*machine) {
	return func(m *machine) {
		m.site.repeat(length, every, func() { m.site.cut(m) }, func() { m.site.cut() })
	}
}

func pauses(length, every time.Duration) func(*machine) {
	return func(m *machine) {
		check := func(err error) {
			if err != nil {
				m.site.t.Error(err)
			}
		}
		m.site.repeat(length, every, func() { check(m.node.Pause()) }, func() { check(m.node.Resume()) })
	}
}

func losesPackets(percent int64) func(*machine) {
	return func(m *machine) {
		hosts := m.site.net.Hosts()
		m.site.net.Set(func(src, dst int, r *wan.Rule) {
			if hosts[src] == m.host || hosts[dst] == m.host {
				r.Loss = percent * 10_000
			}
		})
	}
}

// repeat has a fault for length in every period, and returns when the measurement has ended.
func (s *site) repeat(length, every time.Duration, begin, end func()) {
	for began, at := time.Now(), time.Duration(0); at < faultLasts; at += every {
		time.Sleep(time.Until(began.Add(at)))
		begin()
		time.Sleep(time.Until(began.Add(at + length)))
		end()
	}
}

// buildProgram builds testdata/program.go with the library of this checkout or, if SUBAK_BINARY is set, of
// that binary's commit.
func buildProgram(t *testing.T) (path string) {
	m := fleet.NewMachine(t, "builder", nil)
	source, err := filepath.Abs("testdata/program.go")
	if err != nil {
		t.Fatal(err)
	}
	library := filepath.Join(source, "../../../..")
	if os.Getenv("SUBAK_BINARY") != "" {
		version := m.MustRun(t, "subak", "version")
		commit := regexp.MustCompile(`[0-9a-f]{40}`).FindString(version)
		if commit == "" {
			t.Fatalf("SUBAK_BINARY does not name its commit:\n%s", version)
		}
		t.Logf("the program has the library of commit %.8s", commit)
		m.MustRun(t, "git", "-C", library, "archive", "--output", m.Path("library.tar"), commit)
		m.MustRun(t, "tar", "-xf", "library.tar")
		library = m.Dir
	}
	path = m.Path("program")
	m.MustRun(t, "CGO_ENABLED=0", "go", "-C", library, "build", "-trimpath", "-buildvcs=false", "-o", path, source)
	return path
}
