// Command adapt simulates Subak's adaptive limit and competing algorithms against a changing
// origin, in virtual time, and prints a comparison. The table is in docs/internals/benchmarks.md.
//
// scenarios.go lists the scenarios, world.go runs one of them, origin.go models the origin,
// follower.go wraps the product's algorithm, and rules.go has the competing ones.
package main

import (
	"flag"
	"fmt"
	"math"
	"os"
	"strings"

	"github.com/subak-io/subak/internal/adapt"
)

func main() {
	seeds := flag.Int("seeds", 1, "runs for each figure")
	all := flag.Bool("all", false, "print the worst run of every scenario, for Subak alone")
	only := flag.String("only", "", "with -all: the scenarios whose names contain this")
	trace := flag.String("trace", "", "print each second of the scenario with this name, for the last seed")
	nodes := flag.Int("nodes", 5, "with -all or -trace: the number of nodes")
	flag.Parse()
	if *seeds < 1 || *nodes < 1 {
		fail("-seeds and -nodes must be at least 1")
	}
	switch {
	case *trace != "":
		printTrace(*trace, *nodes, *seeds)
	case *all:
		printWorst(*only, *nodes, *seeds)
	default:
		printComparison(*seeds)
	}
}

func fail(message string) {
	fmt.Fprintln(os.Stderr, message)
	os.Exit(2)
}

// printComparison prints means over the seeds, for 1, 5 and 50 nodes.
func printComparison(seeds int) {
	fmt.Println("| The origin | Rule | Used, % | Refused, % | Median latency / unloaded | Back after, s |\n| --- | --- | --- | --- | --- | --- |")
	for _, s := range Compared() {
		name := s.Name
		for _, rule := range []Rule{Subak, Optimum, Fixed, AIMD, Envoy, AWS} {
			var cells [4][]string
			for _, nodes := range []int{1, 5, 50} {
				var sums [4]float64
				for seed := range seeds {
					r := Run(s, rule, nodes, uint64(seed+1))
					for i, x := range [...]float64{100 * r.Used, 100 * r.Refused, r.Latency, r.RecoveryTime} {
						sums[i] += x
					}
				}
				for i, sum := range sums {
					cells[i] = append(cells[i], figure(sum/float64(seeds)))
				}
			}
			fmt.Printf("| %s | %s |", name, rule)
			for _, c := range cells {
				fmt.Printf(" %s |", strings.Join(c, " / "))
			}
			fmt.Println()
			name = ""
		}
	}
}

func figure(x float64) string {
	switch {
	case math.IsInf(x, 1):
		return ">25"
	case x < 9.95:
		return strings.TrimSuffix(fmt.Sprintf("%.1f", x), ".0")
	}
	return fmt.Sprintf("%.0f", x)
}

func printWorst(only string, nodes, seeds int) {
	fmt.Printf("%-46s %7s %9s %8s %8s %6s %7s %6s\n", "worst of the seeds", "used %", "refused %", "latency", "cut %", "back", "apart %", "bytes")
	for _, s := range All() {
		if !strings.Contains(s.Name, only) {
			continue
		}
		w, cut := Result{Used: math.Inf(1)}, 0.0
		for seed := range uint64(seeds) {
			r := Run(s, Subak, nodes, seed+1)
			w.Used = min(w.Used, r.Used)
			w.Refused = max(w.Refused, r.Refused)
			w.Latency = max(w.Latency, r.Latency)
			w.RecoveryTime = max(w.RecoveryTime, r.RecoveryTime)
			w.FactorSpread, w.ReportBytes = max(w.FactorSpread, r.FactorSpread), max(w.ReportBytes, r.ReportBytes)
			cut = max(cut, r.Lowered)
		}
		fmt.Printf("%-46s %7.1f %9.2f %8.2f %8.2f %6s %7.1f %6d\n", s.Name, 100*w.Used, 100*w.Refused, w.Latency, 100*cut, figure(w.RecoveryTime), 100*w.FactorSpread, w.ReportBytes)
	}
}

func printTrace(name string, nodes, seed int) {
	for _, s := range All() {
		if s.Name != name {
			continue
		}
		for t, x := range Run(s, Subak, nodes, uint64(seed)).Seconds {
			fmt.Printf("%4d sent %5.0f served %5.0f factor %5.1f %-10s latency %6d ms baseline %5d ms\n", t, x.Sent, x.Served,
				100*float64(x.State.Factor)/adapt.One, x.State.Reason, x.State.Latency.Milliseconds(), x.State.Baseline.Milliseconds())
		}
		return
	}
	fail("no scenario has that name; -all lists them")
}
