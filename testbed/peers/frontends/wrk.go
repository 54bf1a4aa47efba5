package frontends

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"regexp"
	"strconv"
	"time"

	"github.com/subak-io/subak/testbed/peers/drive"
	"github.com/subak-io/subak/testbed/peers/measure"
)

// wrk repeats a comparison with the wrk tool, if it is installed, to cross-check our load
// generator. Both should give the same throughput ratio between the servers.
func (b *Bench) wrk(id, what string, t drive.Target, path string, fields []string, contenders ...contender) []measure.Case {
	program, err := exec.LookPath("wrk")
	if err != nil {
		return nil
	}
	r := &harness{bench: b}
	c := measure.Case{
		ID: id, What: what + ", by wrk", Show: []measure.Metric{measure.Rate, measure.CPU}, Batches: 4, Once: true,
		Open:         r.opener(t, contenders...),
		Expectations: []measure.Expectation{reportOnly(atLeast(id, "the same by wrk, as a check of the generator", 0, 1, 0))},
	}
	for i, v := range contenders {
		c.Sides = append(c.Sides, measure.Side{Name: v.name, Batch: func(ctx context.Context) (measure.Reading, error) {
			return b.wrkBatch(ctx, program, r.servers[i], path, fields)
		}})
	}
	return []measure.Case{c}
}

// wrkBatch runs wrk for one second, its shortest duration.
func (b *Bench) wrkBatch(ctx context.Context, program string, s server, path string, fields []string) (measure.Reading, error) {
	args := []string{"-t1", "-c" + strconv.Itoa(httpConns), "-d1s"}
	for _, f := range fields {
		args = append(args, "-H", f)
	}
	argv := b.Place.Command(b.Self, b.Place.Rest, program, append(args, "http://"+s.addr+path)...)
	return s.withCPU(func() (measure.Reading, error) {
		out, err := exec.CommandContext(ctx, argv[0], argv[1:]...).CombinedOutput()
		if err != nil {
			return measure.Reading{}, fmt.Errorf("wrk: %w\n%s", err, out)
		}
		return parseWrk(string(out))
	})
}

// parseWrk extracts the number of requests and the duration from wrk's output.
func parseWrk(out string) (measure.Reading, error) {
	m := regexp.MustCompile(`(\d+) requests in ([0-9.]+m?s),`).FindStringSubmatch(out)
	if m == nil {
		return measure.Reading{}, fmt.Errorf("wrk says no number of requests: %q", out)
	}
	if regexp.MustCompile(`Non-2xx|Socket errors`).MatchString(out) {
		return measure.Reading{}, fmt.Errorf("wrk saw errors: %q", out)
	}
	n, err1 := strconv.ParseInt(m[1], 10, 64)
	took, err2 := time.ParseDuration(m[2])
	return measure.Reading{Ops: n, Elapsed: took}, errors.Join(err1, err2)
}
