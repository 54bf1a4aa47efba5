// Command scorecard sends generated traffic to simulated clusters and to an independent central
// limiter, and prints by how much the clusters fall short. docs/internals/scorecard.md explains the
// figures.
//
//	go run ./chaos/scorecard                      the published cases
//	go run ./chaos/scorecard -first 1 -cases 200  the cases on which to develop
//	go run ./chaos/scorecard -first 42 -cases 1 -v
//	go run ./chaos/scorecard -named -v
//	go run ./chaos/scorecard -family all          a line for each family of cases
//
// cases.go and families.go generate clusters and flows, and traffic.go turns flows into requests. run.go sends
// those to the nodes and reference.go to package central, and score.go compares the results.
package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/internal/sim/report"
)

// The first seeds of the published cases and families. Develop on lower seeds, so that no rule is fitted to these.
const publishedFrom, familiesFrom = 100_001, 200_001

func main() {
	first := flag.Uint64("first", 0, "the seed of the first case; by default, that of the published ones")
	count := flag.Uint64("cases", 0, "the number of cases; by default, the published number")
	chosen := flag.String("family", "", "run these families, separated by commas, or all")
	useNamed := flag.Bool("named", false, "run the named cases instead of generated ones")
	wait := flag.Duration("wait", -1, "how long callers wait, up to 1s; by default, each case runs with 1s and with 0s")
	verbose := flag.Bool("v", false, "print the result of each case")
	flag.Parse()
	waits := []time.Duration{time.Second, 0}
	if *wait >= 0 {
		waits = []time.Duration{*wait}
	}
	if *chosen != "" {
		printFamilies(*chosen, cmp.Or(*first, familiesFrom), *count, waits[0], *verbose)
		return
	}
	cases := generated(cmp.Or(*first, publishedFrom), cmp.Or(*count, 500))
	if *useNamed {
		cases = named()
	}
	for _, wait := range waits {
		sum := run(cases, wait, *verbose)
		fmt.Printf("\n**%d cases, callers that wait for up to %s**\n\n%s", len(cases), wait, sum.table())
		if wait == time.Second {
			fmt.Printf("\n%s", sum.goals())
		}
	}
}

func printFamilies(chosen string, first, count uint64, wait time.Duration, verbose bool) {
	var names []string
	for _, f := range families() {
		names = append(names, f.name)
	}
	if chosen == "all" {
		chosen = strings.Join(names, ",")
	}
	t := newFamilyTable()
	for name := range strings.SplitSeq(chosen, ",") {
		i := slices.Index(names, name)
		if i < 0 {
			log.Fatalf("scorecard: there is no family %q; choose from %s", name, strings.Join(names, ", "))
		}
		f := families()[i]
		fmt.Fprintln(os.Stderr, "scorecard:", f.name)
		cases := f.generate(first, cmp.Or(count, f.cases))
		t.Add(f.row(cases, run(cases, wait, verbose))...)
	}
	fmt.Print(t.Markdown())
}

// run scores the cases with a progress report, and exits if a check fails.
func run(cases []testCase, wait time.Duration, verbose bool) *score {
	scores, err := scoreAll(cases, wait, func(done int) {
		if done%50 == 0 {
			fmt.Fprintf(os.Stderr, "scorecard: %d of %d cases\n", done, len(cases))
		}
	})
	if err != nil {
		log.Fatal("scorecard: ", err)
	}
	for i := 0; verbose && i < len(scores); i++ {
		fmt.Print(scores[i].details)
	}
	return total(scores)
}

func generated(first, count uint64) (cases []testCase) {
	for i := range count {
		cases = append(cases, generate(first+i))
	}
	return cases
}

// scoreAll scores the cases on all cores. progress receives the number of finished cases.
func scoreAll(cases []testCase, wait time.Duration, progress func(done int)) ([]score, error) {
	scores, errs := make([]score, len(cases)), make([]error, len(cases))
	var begun, done atomic.Int64
	var wg sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		wg.Go(func() {
			for i := int(begun.Add(1)) - 1; i < len(cases); i = int(begun.Add(1)) - 1 {
				scores[i], errs[i] = scoreOf(&cases[i], cases[i].runCentral(), wait)
				progress(int(done.Add(1)))
			}
		})
	}
	wg.Wait()
	return scores, errors.Join(errs...)
}

func total(scores []score) *score {
	var sum score
	for i := range scores {
		sum.add(&scores[i])
	}
	return &sum
}

func (s *score) table() string {
	t := report.Table{{"Figure", "Samples", "Mean", "Median", "p95", "Worst", "In case"}}
	for m := range measures {
		worst := s.percentile(m, 100)
		row := []string{m.String(), fmt.Sprint(len(s.samples[m]))}
		for _, x := range []float64{s.mean(m), s.percentile(m, 50).value, s.percentile(m, 95).value, worst.value} {
			row = append(row, fmt.Sprintf("%.2f", x))
		}
		t.Add(append(row, worst.from)...)
	}
	if s.waited == 0 {
		return t.Markdown()
	}
	return t.Markdown() + fmt.Sprintf("\n%.2f %% of the %d requests that waited were then refused.\n", s.failedPercent(), s.waited)
}

// goals returns a table of the goals for callers that wait for up to a second, and whether each is met.
func (s *score) goals() string {
	t := report.Table{{"Figure", "Goal"}}
	under := func(name string, value, goal float64) {
		verdict := "NOT MET"
		if value < goal {
			verdict = "met"
		}
		t.Add(name, fmt.Sprintf("under %g: %s", goal, verdict))
	}
	under("points of service lost, p95", s.percentile(lostWithin, 95).value, 1)
	under("points of service lost, worst", s.percentile(lostWithin, 100).value, 5)
	under("points of the limit idle, median", s.percentile(idle, 50).value, 3)
	under("points of the limit idle, p95", s.percentile(idle, 95).value, 10)
	under("percent of the waits that end in a refusal", s.failedPercent(), 2)
	return t.Markdown()
}
