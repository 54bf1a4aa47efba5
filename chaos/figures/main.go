// Command figures measures simulated clusters in virtual time, and prints each figure beside its
// documented bound. It exits with status 1 if a figure misses its bound.
//
//	go run ./chaos/figures              reaction, utilization and recovery over 22 cities (a minute)
//	go run ./chaos/figures contention   the eight scenarios, with shared and static limits (a minute)
//	go run ./chaos/figures scale        bandwidth and reaction of 22, 100 and 330 nodes
//
// For the size of gossip rows with many budgets, see BenchmarkScaleBytes.
package main

import (
	"flag"
	"fmt"
	"log"
	"os"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/sim/contention"
	"github.com/subak-io/subak/internal/sim/engine"
	"github.com/subak-io/subak/internal/sim/report"
	"github.com/subak-io/subak/internal/sim/topology"
)

func main() {
	maxNodes := flag.Int("nodes", 330, "the largest cluster that scale measures; 100 takes about a minute")
	flag.Parse()
	var claims []report.Claim
	switch flag.Arg(0) {
	case "":
		fmt.Printf("%d cities, longest round trip %s, tick %v, term %v; all in virtual time\n",
			labNodes, engine.LongestRoundTrip(engine.CityDelays(labNodes)).Round(time.Millisecond), tick, term)
		claims = append(slices.Concat(reactions(), enforcedSums()), healing(), hottestCrash())
	case "contention":
		claims = append(compareContention(topology.Five(), 2000), compareContention(topology.Cities22(), 1100)...)
	case "scale":
		for _, nodes := range []int{22, 100, 330} {
			if nodes <= *maxNodes {
				claims = append(claims, scale(nodes, 0, floods), scale(nodes, 50_000, floods))
			}
		}
	default:
		log.Fatalf("figures: %q is neither contention nor scale", flag.Arg(0))
	}
	if !report.Conclude(os.Stdout, "figures", claims) {
		os.Exit(1)
	}
}

// compareContention simulates the contention scenarios that the testbed runs on real processes.
func compareContention(places topology.Topology, limit int64) (claims []report.Claim) {
	c := contention.DefaultSimulation()
	c.Topology, c.Limit = places, limit
	t := report.Table{{places.Name + ", served in %, subak | static", "high class", "legitimate", "all", "idle"}}
	pair := func(a, b float64) string { return fmt.Sprintf("%5.1f |%5.1f", a, b) }
	for _, c.Scenario = range contention.Names() {
		r, err := c.Compare()
		must(err)
		a, b := r.Subak, r.Static
		t.Add(r.Scenario+" "+r.Title, pair(a.High, b.High), pair(a.Legit, b.Legit), pair(a.Total, b.Total), pair(a.Idle, b.Idle))
		claims = append(claims, r.Claims(c)...)
	}
	fmt.Print(t.Text(""))
	return claims
}

// must exits if err is not nil. An error, such as a safety violation, makes the figures
// meaningless.
func must(err error) {
	if err != nil {
		log.Fatal("figures: ", err)
	}
}
