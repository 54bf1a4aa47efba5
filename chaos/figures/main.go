// Command figures measures simulated clusters in virtual time, and prints the tables of
// docs/reference/measurements.md, with each goal and whether it is met. It exits with status 1 only
// on a regression, which docs/internals/benchmarks.md defines.
//
//	go run ./chaos/figures              reaction, utilization and recovery over 22 cities (some minutes)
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

	"github.com/subak-io/subak/internal/sim/contention"
	"github.com/subak-io/subak/internal/sim/report"
	"github.com/subak-io/subak/internal/sim/topology"
)

func main() {
	maxNodes := flag.Int("nodes", 330, "the largest cluster that scale measures; 100 takes some minutes")
	flag.Parse()
	switch flag.Arg(0) {
	case "":
		figures := append(slices.Concat(reactions(), enforcedSums()), healing(), hottestCrash())
		fmt.Print(tableOf(figures).Markdown())
		must(regressions(figures))
	case "scale":
		table, figures := scaleUpTo(*maxNodes)
		fmt.Print(table.Markdown())
		must(regressions(figures))
	case "contention":
		claims := append(compareContention(topology.Five(), 2000), compareContention(topology.Cities22(), 1100)...)
		if !report.Conclude(os.Stdout, "figures", claims) {
			os.Exit(1)
		}
	default:
		log.Fatalf("figures: %q is neither contention nor scale", flag.Arg(0))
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

// must exits on an error, such as a safety violation or a regression.
func must(err error) {
	if err != nil {
		log.Fatal("figures: ", err)
	}
}
