package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/subak-io/subak/chaos/mutants/mutation"
)

// runResult is what an adversary found. The tags are those of the simulator's JSON.
type runResult struct {
	Seeds      int         `json:"seeds"` // to the first objection, or all that were run
	Peak       float64     `json:"peak"`  // greatest sum of enforced rates / budget
	Trace      string      `json:"trace"`
	Violations []violation `json:"violations"`
}

type violation struct {
	Checker string `json:"checker"`
	Detail  string `json:"detail"`
}

// outcome is what became of one mutant.
type outcome struct {
	*Mutant
	mutated, product runResult // by the same adversary
	err              error     // why there is no verdict
}

// evaluate runs the adversary against m, and then against the product over as many seeds.
func (b *builder) evaluate(ctx context.Context, m *Mutant, seeds int) outcome {
	o := outcome{Mutant: m}
	if o.mutated, o.err = b.runAdversary(ctx, m, m.Name, seeds); o.err == nil {
		o.product, o.err = b.runAdversary(ctx, m, "", max(o.mutated.Seeds, m.Adversary.MinSeeds))
	}
	return o
}

// runAdversary runs m's adversary, with the named mutant switched on, to its first objection or to
// the end of the seeds. An adversary that runs all twice objects to traces that differ.
func (b *builder) runAdversary(ctx context.Context, m *Mutant, on string, seeds int) (runResult, error) {
	a := m.Adversary
	run := func(args ...string) ([]byte, error) {
		return b.output(ctx, mutation.Variable+"="+on, b.binary(a), args...)
	}
	if a.Tests != "" {
		return readTests(run("-test.v", "-test.timeout=5m", "-test.run=^"+testPrefix(m.rule())))
	}
	args := append(strings.Fields(a.Args), "--json", "--jobs=1", fmt.Sprint("--seeds=", seeds))
	first, err := readSimulator(run(args...))
	if err != nil || !a.Twice || len(first.Violations) > 0 {
		return first, err
	}
	again, err := readSimulator(run(args...))
	if err == nil && again.Trace != first.Trace {
		first.Violations = []violation{{"replay", "trace " + first.Trace + ", then " + again.Trace}}
	}
	return first, err
}

// readSimulator reads the simulator's JSON, which it also prints when it exits with an objection.
func readSimulator(out []byte, exit error) (a runResult, _ error) {
	if err := json.Unmarshal(out, &a); err != nil {
		return a, cmp.Or(exit, fmt.Errorf("read the simulator's result: %w", err))
	}
	return a, nil
}

// testPrefix is how the names of a rule's tests begin.
func testPrefix(rule string) string {
	name := "TestRule"
	for word := range strings.SplitSeq(rule, "-") {
		name += strings.ToUpper(word[:1]) + word[1:]
	}
	return name + "_"
}

var testViolation = regexp.MustCompile(`checker "(.+?)" objects at a peak of (\d+) ppm: (.*)`)

// readTests reads the output of a rule's tests, and counts each as a seed. A failure without a
// checker's objection gives no verdict.
func readTests(out []byte, err error) (runResult, error) {
	a := runResult{Seeds: bytes.Count(out, []byte("=== RUN"))}
	if m := testViolation.FindStringSubmatch(string(out)); m != nil {
		a.Peak, err = strconv.ParseFloat(m[2], 64)
		a.Peak, a.Violations = a.Peak/1e6, []violation{{m[1], m[3]}}
	}
	return a, err
}

const rowFormat = "%-30s %-52.52s %-10s %6v %8v  %s\n"

// row returns the outcome as a row of the table, and the exit status that it calls for.
func (o outcome) row() (string, int) {
	by, kept, code := "NOBODY", "0 objections", exitSurvivor
	if v := o.mutated.Violations; len(v) > 0 {
		by, code = v[0].Checker, exitOK
	}
	if v := o.product.Violations; len(v) > 0 {
		kept, code = "OBJECTED TO\n    "+v[0].Checker+": "+v[0].Detail, exitSurvivor
	}
	if o.err != nil {
		by, kept, code = "ERROR", "\n    "+o.err.Error(), exitError
	}
	return fmt.Sprintf(rowFormat, o.Name, o.Adversary, by, o.mutated.Seeds, fmt.Sprintf("%.2f", o.mutated.Peak), kept), code
}

// verdict is the last line and the exit status.
func verdict(all []outcome, took time.Duration) (line string, code int) {
	caught, slowest := 0, 0
	var bad []string
	for _, o := range all {
		if len(o.mutated.Violations) > 0 {
			caught, slowest = caught+1, max(slowest, o.mutated.Seeds)
		}
		if _, own := o.row(); own != exitOK {
			bad, code = append(bad, o.Name), max(code, own)
		}
	}
	line = fmt.Sprintf("%d of %d caught, slowest %d seeds, %.0f s", caught, len(all), slowest, took.Seconds())
	if len(bad) > 0 {
		return "mutants: FAILED, " + line + "; failed: " + strings.Join(bad, "; "), code
	}
	return "mutants: ok, " + line, code
}
