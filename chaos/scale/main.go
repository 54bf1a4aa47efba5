// Command scale measures, in virtual time, the bandwidth of rows and the reaction time to a
// change of demand, for several cluster sizes:
//
//	nodes    Mbit/s out per node and reaction of 22, 100 and 330 whole cores
//	light    reaction of 330 and 1,000 nodes reduced to ledger and allocator
//	tiers    the same with two-tier dissemination
//
// The delays are those of 22 cities, up to 282 ms for a round trip. Bytes include frame, label
// and encryption; UDP and IP headers are stated separately. Bandwidth is claimed only for a
// cluster without floods. The exit status is 1 if a claim is broken. A full run takes half an
// hour, -nodes 100 about a minute. For rows of many budgets, see BenchmarkScaleBytes.
package main

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/sim/report"
)

func main() {
	part := flag.String("part", "nodes,light,tiers", "which figures, separated by commas")
	least := flag.Int("least", 22, "smallest number of nodes")
	most := flag.Int("nodes", 1000, "largest number of nodes")
	steps := flag.Int("steps", 6, "demand steps to each figure of reaction")
	flag.Parse()
	figures, err := run(strings.Split(*part, ","), *least, *most, *steps)
	if err != nil {
		fmt.Fprintln(os.Stderr, "scale:", err)
		os.Exit(1)
	}
	if !report.Conclude(os.Stdout, "scale", figures) {
		os.Exit(1)
	}
}

func run(parts []string, least, most, steps int) (figures []report.Claim, err error) {
	add := func(f report.Claim, e error) {
		figures = append(figures, f)
		if err == nil {
			err = e
		}
	}
	losses := []float64{0, 0.05}
	for _, n := range []int{22, 100, 330} {
		for _, loss := range losses {
			if slices.Contains(parts, "nodes") && n >= least && n <= most {
				add(coreSteps(n, loss, steps))
			}
		}
	}
	for _, n := range []int{330, 1000} {
		for _, loss := range losses {
			if slices.Contains(parts, "light") && n >= least && n <= most {
				add(lightSteps(n, false, loss, steps))
			}
			if slices.Contains(parts, "tiers") && n >= least && n <= most {
				add(lightSteps(n, true, loss, steps))
			}
		}
	}
	return figures, err
}
