//go:build linux && frontends

package frontends

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/subak-io/subak/testbed/fleet"
	"github.com/subak-io/subak/testbed/wan"
)

// agreeWithin is the manual's bound on the time in which nodes notice a failure and divide the amounts.
const agreeWithin = 5 * time.Second

// TestAmounts checks the guarantee of key limits on three continents, with every option at its default.
func TestAmounts(t *testing.T) {
	shared := newComputer(t)
	cases := []struct {
		name   string
		policy policy
		check  func(*testing.T, *cluster)
	}{
		{"one-a-day", policy{each: 1, per: "day"}, simultaneousRequestsGetTheAmount},
		{"twenty-a-month", policy{each: 20, per: "month"}, simultaneousRequestsGetTheAmount},
		{"partition", policy{each: 30}, sidesShareWhatIsLeft},
		{"restart", policy{each: 5, per: "15min"}, aSpentKeyStaysRefusedAfterARestartOfAll},
		{"ban", policy{each: 5, per: "5s", ban: "30m"}, aSpentKeyStaysRefusedAfterARestartOfAll},
		{"page", policy{each: 100, per: "min"}, aPageWaitsForOneRoundTrip},
		{"deploy", policy{each: 100, per: "min"}, aDeployRefusesNoKeyBelowItsAmount},
	}
	for _, name := range []string{"api", "subak", "nginx-4"} {
		for _, tc := range cases {
			t.Run(name+"/"+tc.name, func(t *testing.T) {
				t.Parallel()
				tc.policy.limit = 5000 // the budget must refuse nothing
				c := newCluster(t, shared, frontendNamed(name), machines, tc.policy)
				c.distance, c.generator = distances()[1], fleet.Binary()
				c.start(t)
				tc.check(t, c)
			})
		}
	}
}

// fromEverywhere schedules n simultaneous requests of a key at each machine.
func (r *run) fromEverywhere(key string, n int, due time.Duration) (added traffic) {
	for m := range machines {
		added = append(added, r.atOnce(caller{machine: m, key: key}, n, due)...)
	}
	return added
}

// The keys are many, so that every node owns some.
func simultaneousRequestsGetTheAmount(t *testing.T, c *cluster) {
	r := &run{cluster: c}
	var keys []traffic
	for k := range 15 {
		keys = append(keys, r.fromEverywhere(fmt.Sprint("customer-", k), (c.policy.each+1)/2, time.Duration(k)*300*time.Millisecond))
	}
	r.play(t)
	for _, key := range keys {
		if key.served() != c.policy.each {
			t.Errorf("want exactly %d: %s", c.policy.each, key)
		}
	}
}

// Europe is cut from the other three machines. New keys keep arriving on both sides, which shows when the cut is noticed.
func sidesShareWhatIsLeft(t *testing.T, c *cluster) {
	const cutAt, step = 4 * time.Second, 250 * time.Millisecond
	inEurope := func(machine int) bool { return machine <= frankfurt }
	cut := func(*machine, *testing.T) {
		c.network.Set(func(from, to int, rule *wan.Rule) { rule.Block = inEurope(from) != inEurope(to) })
	}
	r := &run{cluster: c, faults: []fault{{cutAt, amsterdam, cut}}}
	both := func(key string, n int, due time.Duration) traffic {
		return slices.Concat(r.atOnce(caller{machine: frankfurt, key: key}, n, due), r.atOnce(caller{machine: newYork, key: key}, n, due))
	}
	var used, fresh []traffic
	for k := range 12 {
		key, due := fmt.Sprint("used-", k), time.Duration(k)*step
		before := both(key, []int{5, 10, 15}[k%3], due)
		used = append(used, append(before, both(key, c.policy.each, cutAt+agreeWithin+due)...))
	}
	for k := range 32 {
		fresh = append(fresh, both(fmt.Sprint("fresh-", k), c.policy.each, cutAt+time.Duration(k)*step))
	}
	r.play(t)
	for _, key := range used {
		if key.served() > c.policy.each {
			t.Errorf("want at most %d in all: %s", c.policy.each, key)
		}
	}
	var unnoticed time.Duration
	for _, key := range fresh {
		after := key[0].due - cutAt
		if key.served() > c.policy.each {
			unnoticed = after + step
		}
		european := key.where(func(req *request) bool { return inEurope(req.machine) }).served()
		if after >= agreeWithin && (european == 0 || european == key.served()) {
			t.Errorf("want both sides to serve a new key, but Europe served %d: %s", european, key)
		}
	}
	t.Logf("no key exceeded its amount from %v after the cut", unnoticed)
	if unnoticed > agreeWithin {
		t.Errorf("want that within %v", agreeWithin)
	}
}

// With a ban, the window has ended by then, so only the ban refuses.
func aSpentKeyStaysRefusedAfterARestartOfAll(t *testing.T, c *cluster) {
	use := func(prefix string, n int) (all traffic) {
		r := &run{cluster: c}
		for k := range 10 {
			r.fromEverywhere(fmt.Sprint(prefix, k), n, time.Duration(k)*100*time.Millisecond)
		}
		r.play(t)
		return r.requests
	}
	if first := use("spent-", 2); first.served() != 10*c.policy.each {
		t.Fatalf("want %d for each of 10 keys: %s", c.policy.each, first)
	}
	var stopping sync.WaitGroup
	for _, m := range c.machines {
		stopping.Go(func() { m.node.Stop(patience) })
	}
	stopping.Wait()
	for _, m := range c.machines {
		m.startNode(t)
	}
	for _, m := range c.machines {
		m.awaitReady(t)
	}
	if control := use("new-", 1); control.refused() > 0 {
		t.Errorf("want new keys to be served: %s", control)
	}
	if again := use("spent-", 1); again.served() > 0 {
		t.Errorf("want no request of a spent key: %s", again)
	}
}

// Singapore has the longest round trips. A second wait would take at least 160 ms more.
func aPageWaitsForOneRoundTrip(t *testing.T, c *cluster) {
	const slack = 80 * time.Millisecond
	r := &run{cluster: c}
	var pages []traffic
	for k := range 20 {
		pages = append(pages, r.atOnce(caller{machine: singapore, key: fmt.Sprint("visitor-", k)}, 20, time.Duration(k)*500*time.Millisecond))
	}
	r.play(t)
	t.Log(wantWhole(t, pages), "whole;", r.requests)
	roundTrip := time.Duration(slices.Max(c.distance.millis[singapore][:])) * time.Millisecond
	if slow := r.requests.where(func(req *request) bool { return req.took > roundTrip+slack }); len(slow) > 0 {
		t.Errorf("want no request to take more than one round trip: %s", slow)
	}
}

// Each key uses 90 % of its amount, at all machines in turn.
func aDeployRefusesNoKeyBelowItsAmount(t *testing.T, c *cluster) {
	const length = 70 * time.Second
	r := &run{cluster: c}
	for m := range machines {
		r.faults = append(r.faults, fault{time.Duration(15+10*m) * time.Second, m, func(m *machine, t *testing.T) {
			m.restartNode(t)
			m.awaitReady(t)
		}})
	}
	interval := time.Minute / time.Duration(c.policy.each*9/10)
	for k := range 15 {
		for i := range int(length / interval) {
			r.atOnce(caller{machine: (k + i) % machines, key: fmt.Sprint("customer-", k)}, 1, time.Duration(i)*interval+interval*time.Duration(k)/15)
		}
	}
	r.play(t)
	if r.requests.refused() > 0 {
		t.Errorf("want no refusal: %s", r.requests)
	}
}
