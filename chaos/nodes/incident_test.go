//go:build slow

package nodes

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/chaos/nodes/history"
	"github.com/subak-io/subak/internal/model/api"
)

var incidents = flag.Int("incidents", 4, "the number of generated partitions with changes on both sides")

// settings is what an operator changes during an incident: a limit, and something else.
type settings struct {
	limit, burst int
	takeover     string
}

func (s settings) String() string {
	return fmt.Sprintf("{name: origin, limit: %d/s%s}, {name: search, limit: 50/s, burst: %ds}", s.limit, s.takeover, s.burst)
}

// side is one side of a partition, and the latest settings that it has accepted.
type side struct {
	nodes history.Set
	settings
	setLimit bool     // it has changed the limit, even if back to the first
	epochs   []string // of its changes
}

func (c outage) partition(nodes history.Set, cut bool) {
	for from := range nodes.Each {
		for to := range ((reachable | nodeE) &^ nodes).Each {
			c.Cut(from, to, cut)
			c.Cut(to, from, cut)
		}
	}
}

func (c outage) applyAt(machine int, r api.ChangeRequest, budgets string) (made api.Change) {
	c.t.Helper()
	r.Name = "f.yaml"
	r.File += "budgets: [" + budgets + "]\n"
	r.Revert = true
	_, err := c.operator.call(machine, "/v1/apply", r, &made)
	c.check(err)
	return made
}

// alarm returns the words of a node's alarm of the given kind, or "".
func (c outage) alarm(machine int, kind api.AlarmKind) string {
	c.t.Helper()
	var status api.Status
	_, err := c.operator.call(machine, "/v1/status", nil, &status)
	c.check(err)
	if i := slices.IndexFunc(status.Alarms, func(a api.Alarm) bool { return a.Kind == kind }); i >= 0 {
		return status.Alarms[i].Words
	}
	return ""
}

// duringIncidents generates partitions in which operators change settings and restart nodes on both
// sides. It calls healed at the end.
func duringIncidents(t *testing.T, healed func(c outage, first settings, sides []side)) {
	for seed := range uint64(*incidents) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 69))
			first := settings{limit: 100, burst: 1, takeover: []string{"", ", takeover: 0%"}[seed%2]}
			small := history.Set(1 + rng.IntN(30))
			sides := []side{{nodes: small, settings: first}, {nodes: (reachable | nodeE) &^ small, settings: first}}
			withOutage(t, fiveListed, first.String(), func(c outage) { c.partition(small, true) }, func(c outage) {
				for range 5 {
					c.actIn(&sides[rng.IntN(2)], rng)
				}
				c.partition(small, false)
				healed(c, first, sides)
			})
		})
	}
}

// actIn makes one random change or quick restart on side s.
func (c outage) actIn(s *side, rng *rand.Rand) {
	machines := slices.Collect(s.nodes.Each)
	machine := machines[rng.IntN(len(machines))]
	switch action := rng.IntN(6); action {
	case 0, 1:
		stop := []func(history.Set){c.Stop, c.Kill}[action]
		stop(history.One(machine))
		down := time.Duration(rng.IntN(55)) * time.Second
		time.Sleep(down)
		c.restart(history.One(machine))
		c.t.Logf("%s has restarted after %v", history.Name(machine), down)
		return
	case 2:
		s.burst++
	default:
		limit := []int{25, 50, 100, 150}[rng.IntN(4)]
		s.setLimit = s.setLimit || limit != s.limit
		s.limit = limit
	}
	s.epochs = append(s.epochs, c.applyAt(machine, api.ChangeRequest{}, s.settings.String()).Epoch)
	c.t.Logf("%s of %v has accepted %v", history.Name(machine), s.nodes, s.settings)
	time.Sleep(time.Second)
}

func TestAnAcceptedChangeIsInForceOrNamedInAnAlarm(t *testing.T) {
	duringIncidents(t, func(c outage, first settings, sides []side) {
		time.Sleep(45 * time.Second)
		// The same changes give the same epochs. The side that has then gone on has seen the other's.
		for i, s := range sides {
			if n := len(s.epochs); n > 0 && slices.Contains(sides[1-i].epochs, s.epochs[n-1]) {
				sides[i] = sides[1-i]
				break
			}
		}
		for machine := range 5 {
			alarm := c.alarm(machine, "dropped")
			missing := false
			for _, s := range sides {
				plan := strings.Join(c.applyAt(machine, api.ChangeRequest{DryRun: true}, s.settings.String()).Plan, "\n")
				require := func(changed bool, setting, value string) {
					lost := changed && strings.Contains(plan, setting)
					missing = missing || lost
					if lost && !regexp.MustCompile(setting+` \S+ -> `+value).MatchString(alarm) {
						c.t.Errorf("%s lacks %s %s, and its alarm is %q", history.Name(machine), setting, value, alarm)
					}
				}
				require(s.setLimit, "budget origin: limit", fmt.Sprintf("%d/s", s.limit))
				require(s.burst != first.burst, "budget search: burst", fmt.Sprintf("%ds", s.burst))
			}
			if !missing && alarm != "" {
				c.t.Errorf("nothing is lost, but %s says %q", history.Name(machine), alarm)
			}
		}
		if lowest := min(sides[0].limit, sides[1].limit); lowest < first.limit {
			c.expectRate("origin", reachable|nodeE, lowest)
		}
	})
}

func TestAnEmergencyLimitNeverRisesWhenAPartitionHeals(t *testing.T) {
	withOutage(t, fiveListed, origin, func(outage) {}, func(c outage) {
		for _, earlier := range []string{lowerOrigin, origin} { // the same limit was used in an earlier incident
			c.applyAt(0, api.ChangeRequest{}, earlier)
			time.Sleep(time.Second)
		}
		c.isolate()
		time.Sleep(5 * time.Second)
		c.applyAt(4, api.ChangeRequest{}, "{name: origin, limit: 100/s, burst: 2s}")
		c.applyAt(4, api.ChangeRequest{}, "{name: origin, limit: 100/s, burst: 3s}")
		c.applyAt(0, api.ChangeRequest{}, lowerOrigin)
		time.Sleep(time.Second)
		c.Stop(reachable)
		c.restart(reachable)

		c.cutOff(false)
		for range 5 {
			c.expectAtMost("origin", reachable, 60) // the limit, and what e may lend of its old part
		}
		c.expectRate("origin", reachable|nodeE, 50)
		c.Kill(nodeA)
		c.restart(nodeA)
		if alarm := c.alarm(0, "dropped"); !strings.Contains(alarm, "budget origin: burst 1s -> 3s") {
			t.Errorf("the alarm is %q", alarm)
		}
		c.apply(lowerOrigin)
		time.Sleep(time.Second)
		c.expect("the alarm after the next apply", c.alarm(4, "dropped"), "")
	})
}

func TestAbandoningATrialKeepsAnEmergencyLimitThatWasPending(t *testing.T) {
	for name, machine := range map[string]int{"at another node": 0, "at the canary": 1} {
		t.Run(name, func(t *testing.T) {
			withOutage(t, fiveListed, origin, outage.crash, func(c outage) {
				c.applyAt(0, api.ChangeRequest{}, lowerOrigin)
				time.Sleep(time.Second)
				c.applyAt(0, api.ChangeRequest{Canary: "b", CanarySeconds: 60, Replace: true}, "{name: origin, limit: 50/s, burst: 2s}")
				time.Sleep(time.Second)
				_, err := c.operator.call(machine, "/v1/abandon", struct{}{}, nil)
				c.check(err)
				time.Sleep(time.Second)
				c.expectRate("origin", reachable, 40)
			})
		})
	}
}

func TestACutOffNodeThatWasStoppedForAMinuteWaitsForItsPeers(t *testing.T) {
	withOutage(t, fiveListed, origin, outage.isolate, func(c outage) {
		c.Stop(nodeE)
		time.Sleep(time.Minute)
		c.restart(nodeE)
		c.Stop(nodeE)
		c.restart(nodeE) // a quick restart of a process that had no base gains none
		c.expectRate("origin", nodeE, 0)
	})
}

func TestAForgottenNodeStaysOutUntilItRunsAgain(t *testing.T) {
	withOutage(t, fiveListed, origin, outage.crash, func(c outage) {
		_, err := c.operator.call(0, "/v1/apply", api.ChangeRequest{Forget: []string{"e"}}, nil)
		c.check(err)
		time.Sleep(70 * time.Second)
		for _, limit := range []string{"110", "120"} {
			made := c.applyAt(0, api.ChangeRequest{File: fiveListed}, "{name: origin, limit: "+limit+"/s}")
			if !strings.Contains(strings.Join(made.Warnings, ""), "lists e, which subak forget has removed") {
				t.Errorf("the warnings are %q", made.Warnings)
			}
			c.Kill(nodeA)
			c.restart(nodeA)
		}
		c.expectRate("origin", reachable, 120)

		c.restart(nodeE)
		time.Sleep(10 * time.Second)
		c.applyAt(0, api.ChangeRequest{File: fiveListed}, origin)
		time.Sleep(5 * time.Second)
		c.check(c.ready(4))
	})
}

func TestKeyLimitsAndAllowancesRiseWhileANodeIsDown(t *testing.T) {
	budget := func(amount int) string {
		return fmt.Sprintf("{name: origin, limit: 1000/s, allowances: [%d/month]}", amount)
	}
	keyLimit := func(amount int) api.ChangeRequest {
		return api.ChangeRequest{File: fmt.Sprintf("key_limits: [{name: user, limit: %d/hour}]\n", amount)}
	}
	withOutage(t, fiveListed, budget(20), func(c outage) {
		c.applyAt(0, keyLimit(2), budget(20))
		time.Sleep(5 * time.Second)
		c.crash()
	}, func(c outage) {
		admitted := func(body string) (n int) {
			for range 100 {
				time.Sleep(50 * time.Millisecond)
				if c.call(0, "limit", body).Allowed {
					n++
				}
			}
			return n
		}
		c.applyAt(0, keyLimit(30), budget(100000))
		time.Sleep(3 * time.Second)
		c.expect("requests of a key, without the dead node's fifth", admitted(`{"name":"user","key":"alice"}`), 24)
		c.expect("requests under the allowance", admitted(`{"budget":"origin"}`), 100)
	})
}
