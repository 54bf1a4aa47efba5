package main

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"github.com/subak-io/subak/chaos/mutants/mutation"
)

// The simulator has listed rosters only. The rules of automatic membership meet the same
// checkers in the tests of chaos/churn, and those of lineages in the tests of chaos/mixed.
// The rules of allowances meet a check of the amount in their own package.

var churnObjection = regexp.MustCompile(`checker "(.+?)" objects at a peak of (\d+) ppm: (.*)`)

// testPackage returns the package whose tests are this kind of adversary, or "" for the simulator.
func testPackage(kind string) string {
	switch kind {
	case churn, mixed:
		return "chaos/" + kind
	case allowance:
		return "internal/core/allowance"
	}
	return ""
}

func (b *builder) churnTests(kind string) string { return filepath.Join(b.dir, kind+".test") }

func (b *builder) buildChurnTests(ctx context.Context, kind string, flags []string) error {
	cmd := exec.CommandContext(ctx, "go", append([]string{"test", "./" + testPackage(kind), "-c", "-trimpath", "-vet=off", "-o", b.churnTests(kind)}, flags...)...)
	cmd.Dir, cmd.Env = b.root, append(cmd.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("build the tests of %s: %w\n%s", testPackage(kind), err, out)
	}
	return nil
}

// testPrefix is how the names of a rule's tests begin.
func testPrefix(rule string) string {
	name := "TestRule"
	for word := range strings.SplitSeq(rule, "-") {
		name += strings.ToUpper(word[:1]) + word[1:]
	}
	return name + "_"
}

// runChurnTests runs the tests of a rule, and counts each as a seed. A failure without a
// checker's objection gives no verdict.
func runChurnTests(ctx context.Context, bin, mutant, rule string) (report, error) {
	cmd := exec.CommandContext(ctx, bin, "-test.v", "-test.timeout=5m", "-test.run=^"+testPrefix(rule))
	cmd.Env = append(cmd.Environ(), mutation.Variable+"="+mutant)
	out, err := cmd.CombinedOutput()
	r := report{Seeds: strings.Count(string(out), "=== RUN")}
	if m := churnObjection.FindStringSubmatch(string(out)); m != nil {
		ppm, err := strconv.ParseFloat(m[2], 64)
		r.Peak, r.Violations = ppm/1e6, []objection{{m[1], m[3]}}
		return r, err
	}
	if err != nil {
		return r, fmt.Errorf("%v: %w: %s", cmd, err, out)
	}
	return r, nil
}
