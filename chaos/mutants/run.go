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

// runResult is the result of running an adversary. The JSON tags match the simulator's output.
type runResult struct {
	Seeds      int         `json:"seeds"` // seeds up to the first violation, or all seeds that were run
	Peak       float64     `json:"peak"`  // greatest sum of enforced rates / budget
	Trace      string      `json:"trace"`
	Violations []violation `json:"violations"`
}

type violation struct {
	Checker string `json:"checker"`
	Detail  string `json:"detail"`
}

// outcome is the result of testing one mutant.
type outcome struct {
	*Mutant
	mutated, product runResult // results of the same adversary with and without the mutant
	err              error     // the error that prevented a verdict
}

// evaluate runs the adversary against the mutant m, and then against the unmodified product for at
// least as many seeds.
func (b *builder) evaluate(ctx context.Context, m *Mutant, seeds int) outcome {
	o := outcome{Mutant: m}
	if o.mutated, o.err = b.runAdversary(ctx, m, m.Name, seeds); o.err == nil {
		o.product, o.err = b.runAdversary(ctx, m, "", max(o.mutated.Seeds, m.Adversary.MinSeeds))
	}
	return o
}

// runAdversary runs m's adversary, with the named mutant enabled, until the first violation or the
// last seed. If the adversary runs every seed twice, differing traces count as a violation.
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

// readSimulator parses the simulator's JSON output, which the simulator also prints when it exits
// with a violation.
func readSimulator(out []byte, exit error) (a runResult, _ error) {
	if err := json.Unmarshal(out, &a); err != nil {
		return a, cmp.Or(exit, fmt.Errorf("read the simulator's result: %w", err))
	}
	return a, nil
}

// testPrefix returns the prefix of the names of a rule's tests.
func testPrefix(rule string) string {
	name := "TestRule"
	for word := range strings.SplitSeq(rule, "-") {
		name += strings.ToUpper(word[:1]) + word[1:]
	}
	return name + "_"
}

var testViolation = regexp.MustCompile(`checker "(.+?)" objects at a peak of (\d+) ppm: (.*)`)

// readTests converts the output of a rule's tests to a runResult, counting each test as one seed.
// Only a violation reported by a safety checker catches the mutant; any other test failure is
// returned as an error.
func readTests(out []byte, err error) (runResult, error) {
	a := runResult{Seeds: bytes.Count(out, []byte("=== RUN"))}
	if m := testViolation.FindStringSubmatch(string(out)); m != nil {
		a.Peak, err = strconv.ParseFloat(m[2], 64)
		a.Peak, a.Violations = a.Peak/1e6, []violation{{m[1], m[3]}}
	}
	return a, err
}

const rowFormat = "%-30s %-52.52s %-10s %6v %8v  %s\n"

// row returns the outcome as a row of the table, and the corresponding exit status.
func (o outcome) row() (string, int) {
	by := "NOBODY"
	kept := "0 violations"
	code := exitSurvivor
	if v := o.mutated.Violations; len(v) > 0 {
		by, code = v[0].Checker, exitOK
	}
	if v := o.product.Violations; len(v) > 0 {
		kept, code = "VIOLATED\n    "+v[0].Checker+": "+v[0].Detail, exitSurvivor
	}
	if o.err != nil {
		by = "ERROR"
		kept = "\n    " + o.err.Error()
		code = exitError
	}
	return fmt.Sprintf(rowFormat, o.Name, o.Adversary, by, o.mutated.Seeds, fmt.Sprintf("%.2f", o.mutated.Peak), kept), code
}

// verdict returns the summary line and the exit status.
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
