//go:build linux && relaychoice

package run

import (
	"flag"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/internal/sim/topology"
	"github.com/subak-io/subak/testbed/fleet"
	"github.com/subak-io/subak/testbed/wan"
)

var (
	relayWarmUp = flag.Duration("warm-up", 5*time.Minute, "how long the coordinates converge before the first link is cut")
	relayCities = flag.String("cities", "ams,fra,mad,iad,dfw,sjc,gru,bom,sin,nrt", "the cities of cities22 that have a node")
)

// relayNetwork is an emulated network with one real node in each of several cities.
type relayNetwork struct {
	t     *testing.T
	names []string
	world topology.Topology
	net   *wan.Net
	nodes []*fleet.Node
}

// TestTheRelayThatCoordinatesChooseIsNearerThanARandomOne cuts each link in turn, and reads from
// the logs which relay the link's two nodes choose. The round trip time through every possible
// relay follows from the emulated delays, so the mean for a randomly chosen relay can be computed
// exactly.
func TestTheRelayThatCoordinatesChooseIsNearerThanARandomOne(t *testing.T) {
	w := startRelayNetwork(t, strings.Split(*relayCities, ","))
	_ = rig.Sleep(t.Context(), *relayWarmUp)
	var monitor, best, chosen, random, randomPair, switched []time.Duration
	for a := range w.names {
		for b := range a {
			relays, took := w.cut(a, b)
			switched = append(switched, took)
			all := w.roundTripsThroughAll(a, b)
			for _, relay := range relays {
				chosen = append(chosen, w.roundTrip(a, relay)+w.roundTrip(relay, b))
			}
			monitor = append(monitor, w.roundTrip(a, b))
			best = append(best, all[0])
			random = append(random, all...)
			for i := range all { // expected minimum of two random relays; the list is sorted
				randomPair = append(randomPair, slices.Repeat(all[i:i+1], len(all)-1-i)...)
			}
		}
	}
	for _, row := range []struct {
		name  string
		times []time.Duration
	}{
		{"direct", monitor}, {"the best relay", best}, {"the chosen relay", chosen}, {"the faster of two random relays", randomPair},
		{"a random relay", random}, {"from the cut until both ends relay", switched},
	} {
		slices.Sort(row.times)
		t.Logf("%-35s mean %4d ms, 90th percentile %4d ms, most %4d ms", row.name,
			meanOf(row.times).Milliseconds(), row.times[len(row.times)*9/10].Milliseconds(), slices.Max(row.times).Milliseconds())
	}
	if meanOf(chosen) >= meanOf(randomPair) {
		t.Error("the coordinates are no better than chance")
	}
}

func meanOf(times []time.Duration) (sum time.Duration) {
	for _, d := range times {
		sum += d
	}
	return sum / time.Duration(len(times))
}

func startRelayNetwork(t *testing.T, names []string) *relayNetwork {
	w := &relayNetwork{t: t, names: names, world: topology.Cities22()}
	var err error
	if w.net, err = wan.New(wan.Config{Hosts: names}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { w.net.Close() })
	w.net.Set(func(src, dst int, rule *wan.Rule) { rule.Delay = w.roundTrip(src, dst) / 2 })
	f := fleet.New(t, fmt.Sprintf(`
gossip: {profile: wan}
nodes: [{name: %s}]
listeners: [{name: door, listen: "127.0.0.1:8080", check: {enabled: true, path: /check}}]
key_limits: [{name: api, per: {header: X-Key}, limit: 100/min}]
`, strings.Join(names, "}, {name: ")))
	for _, host := range w.net.Hosts() {
		n := f.Add(host.Name, "")
		n.Gossip, w.nodes = host.V4.String()+":7946", append(w.nodes, n)
		n.Launch(fleet.Options{Host: host, Seeds: w.nodes[:1], Flags: []string{"--bootstrap"}})
	}
	f.AwaitReady(w.nodes...)
	return w
}

func (w *relayNetwork) roundTrip(a, b int) time.Duration {
	return 2 * w.world.OneWay[w.world.Index(w.names[a])][w.world.Index(w.names[b])]
}

// roundTripsThroughAll returns the round trips between two nodes through each other one, sorted.
func (w *relayNetwork) roundTripsThroughAll(a, b int) (all []time.Duration) {
	for relay := range w.names {
		if relay != a && relay != b {
			all = append(all, w.roundTrip(a, relay)+w.roundTrip(relay, b))
		}
	}
	slices.Sort(all)
	return all
}

// cut blocks a link until both ends use a relay, and returns the relays that they chose. It then
// heals the link and waits until both ends stop relaying.
func (w *relayNetwork) cut(a, b int) (relays []int, took time.Duration) {
	block := func(on bool) {
		w.net.Set(func(src, dst int, rule *wan.Rule) { rule.Block = on && (src == a && dst == b || src == b && dst == a) })
	}
	ends, logged := [][2]int{{a, b}, {b, a}}, map[int]int{a: len(w.nodes[a].Log()), b: len(w.nodes[b].Log())}
	block(true)
	start := time.Now()
	for _, end := range ends {
		line := regexp.MustCompile(`peer\W+` + w.names[end[1]] + `\W+relay\W+(\w+)`)
		var found []string
		w.await(func() bool {
			found = line.FindStringSubmatch(w.nodes[end[0]].Log()[logged[end[0]]:])
			return found != nil
		})
		relays = append(relays, slices.Index(w.names, found[1]))
	}
	took = time.Since(start)
	block(false)
	for _, end := range ends {
		w.await(func() bool {
			_ = rig.Sleep(w.t.Context(), 300*time.Millisecond) // poll rarely, because scraping metrics is costly
			relayed, found := w.nodes[end[0]].Metrics().Sum("budget_gossip_peers_relayed")
			return found && relayed == 0
		})
	}
	return relays, took
}

func (w *relayNetwork) await(holds func() bool) {
	w.t.Helper()
	for start := time.Now(); !holds(); _ = rig.Sleep(w.t.Context(), 20*time.Millisecond) {
		if time.Since(start) > time.Minute {
			w.t.Fatal("the path has not changed within a minute")
		}
	}
}
