//go:build sidebyside

package sidebyside

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	rls "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/subak-io/subak/internal/ratelimit/tree"
)

// The known causes of a difference between the responses of the two services.
const (
	atEdge      = "a call to its counter ran across the edge of a window"
	sameStart   = "windows of two units began together, and Redis has one counter for both"
	slowCall    = "a call to its counter was so slow that a node may have estimated, or asked twice"
	unexplained = "UNEXPLAINED"
)

// No call starts in the last edgeGuard of a second, so that few calls cross the boundary of a
// window.
const edgeGuard = 5 * time.Millisecond

// slowAfter returns the call duration above which a node may have stopped waiting for a counter's
// owner, or sent the request to a second node.
func slowAfter() time.Duration {
	return min(cmp.Or(*keyWait, 10*time.Millisecond), 150*time.Millisecond)
}

// window identifies one counter in one time window.
type window struct {
	counter string
	start   int64
}

// comparison accumulates the results of comparing the two services' responses.
type comparison struct {
	t    *testing.T
	tree *tree.Tree

	mu        sync.Mutex           // guards the fields below
	units     map[window]tree.Unit // time unit of the window's first call
	diffCause map[window]string    // why the services' counts for the window may differ
	seen      map[string]int       // number of calls that covered each feature
	differ    map[string]int       // number of differing calls, by cause and field
	calls     map[string]int       // number of calls, by cause
}

// compare sends the calls to both services from several goroutines. All calls of a domain are sent
// by the same goroutine, so each counter gets one call at a time.
func compare(t *testing.T, limits *tree.Tree, calls []*rls.RateLimitRequest, theirs, ours *side) {
	c := &comparison{
		t: t, tree: limits, units: map[window]tree.Unit{}, diffCause: map[window]string{},
		seen: map[string]int{}, differ: map[string]int{}, calls: map[string]int{},
	}
	inLane, laneOf := make([][]int, *lanes), map[string]int{}
	for i, call := range calls {
		if _, ok := laneOf[call.GetDomain()]; !ok {
			laneOf[call.GetDomain()] = len(laneOf) % *lanes
		}
		lane := laneOf[call.GetDomain()]
		inLane[lane] = append(inLane[lane], i)
	}
	var running sync.WaitGroup
	start := time.Now()
	for _, lane := range inLane {
		running.Go(func() {
			for k := 0; k < len(lane) && time.Since(start) < *within; k++ {
				c.compareCall(lane[k], calls[lane[k]], theirs, ours)
			}
		})
	}
	running.Wait()
	same := c.seen["calls"]
	for _, n := range c.calls {
		same -= n
	}
	t.Logf("seed %d: %d of %d calls have the same answer\ncovered:\n%scalls that differ:\n%sby field:\n%s",
		*seed, same, c.seen["calls"], list(c.seen), list(c.calls), list(c.differ))
	if left := len(calls) - c.seen["calls"]; c.calls[unexplained] > 0 || left > 0 {
		t.Errorf("%d differences are unexplained, and %d calls were not made within %v", c.calls[unexplained], left, *within)
	}
}

// compareCall sends a call to both services and compares their responses.
func (c *comparison) compareCall(i int, call *rls.RateLimitRequest, theirs, ours *side) {
	if left := time.Second - time.Duration(time.Now().Nanosecond()); left < edgeGuard {
		time.Sleep(left)
	}
	var want *rls.RateLimitResponse
	var wantErr error
	var asking sync.WaitGroup
	began := time.Now()
	asking.Go(func() { want, wantErr = theirs.ask(c.t.Context(), i, call) })
	got, err := ours.ask(c.t.Context(), i, call)
	slow := time.Since(began) > slowAfter()
	asking.Wait()
	ended := time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.seen["calls"]++
	causes := c.note(call, began.Unix(), ended.Unix(), slow)
	if err != nil || wantErr != nil {
		c.seen["calls that are errors"]++
		if status.Code(err) != status.Code(wantErr) {
			c.report(i, unexplained, []string{"error"}, call, wantErr, err)
		}
		return
	}
	c.cover(call, want)
	if cause, fields := differences(want, got, causes); len(fields) > 0 {
		c.report(i, cause, fields, call, want, got)
	}
}

func list(counts map[string]int) (text string) {
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		text += fmt.Sprintf("%8d  %s\n", counts[name], name)
	}
	return text
}

// note tracks the counters that a call touches. For each descriptor, it returns the known reason,
// if any, why the two services' counts may differ.
func (c *comparison) note(call *rls.RateLimitRequest, began, ended int64, slow bool) []string {
	causes := make([]string, len(call.GetDescriptors()))
	for i, d := range call.GetDescriptors() {
		var entries []tree.Entry
		for _, e := range d.GetEntries() {
			entries = append(entries, tree.Entry{Key: e.GetKey(), Value: e.GetValue()})
		}
		m := c.tree.Match(call.GetDomain(), entries)
		if o := d.GetLimit(); o != nil {
			m = tree.Override(call.GetDomain(), entries, &tree.Limit{Requests: o.GetRequestsPerUnit(), Unit: tree.Unit(o.GetUnit())})
		}
		if m.Limit == nil || m.Limit.Unlimited {
			continue
		}
		c.count("descriptors in shadow mode", m.Limit.Shadow)
		c.count("descriptors in quota mode", m.Limit.Quota)
		c.count("descriptors that replace", len(m.Limit.Replaces) > 0)
		counter, length := string(m.AppendCounter(nil)), m.Limit.Unit.Seconds()
		first, last := window{counter, began / length * length}, window{counter, ended / length * length}
		if first != last {
			c.diffCause[first], c.diffCause[last] = atEdge, atEdge
		}
		if slow && c.diffCause[last] == "" {
			c.diffCause[last] = slowCall
		}
		if unit, ok := c.units[last]; !ok {
			c.units[last] = m.Limit.Unit
		} else if unit != m.Limit.Unit && c.diffCause[last] == "" {
			c.diffCause[last] = sameStart
		}
		causes[i] = c.diffCause[last]
	}
	c.count("calls across a whole second", began != ended)
	c.count(fmt.Sprint("calls that took our nodes over ", slowAfter()), slow)
	return causes
}

func (c *comparison) count(what string, holds bool) {
	if holds {
		c.seen[what]++
	}
}

func (c *comparison) cover(call *rls.RateLimitRequest, res *rls.RateLimitResponse) {
	c.count("calls over the limit", res.GetOverallCode() == rls.RateLimitResponse_OVER_LIMIT)
	c.count("calls with several descriptors", len(call.GetDescriptors()) > 1)
	for i, st := range res.GetStatuses() {
		d, limited := call.GetDescriptors()[i], st.GetCurrentLimit() != nil
		c.count("descriptors", true)
		c.count("descriptors with some of a limit left", limited && st.GetLimitRemaining() > 0)
		c.count("descriptors over the limit", st.GetCode() == rls.RateLimitResponse_OVER_LIMIT)
		c.count("descriptors without a limit", !limited && st.GetLimitRemaining() == 0)
		c.count("descriptors that are unlimited", !limited && st.GetLimitRemaining() > 0)
		c.count("descriptors with an override", d.GetLimit() != nil)
		c.count("descriptors with their own hits", d.GetHitsAddend() != nil)
		c.count("descriptors that refund", d.GetIsNegativeHits())
	}
}

// differences returns the response fields that differ between the two services, and the cause. The
// cause is the constant unexplained, unless known causes account for every differing field. A
// difference in the limit field is always unexplained.
func differences(want, got *rls.RateLimitResponse, causes []string) (cause string, fields []string) {
	if len(want.GetStatuses()) != len(got.GetStatuses()) {
		return unexplained, []string{"statuses"}
	}
	add := func(differs bool, field, why string) {
		if !differs {
			return
		}
		if !slices.Contains(fields, field) {
			fields = append(fields, field)
		}
		if why == "" {
			cause = unexplained
		} else if cause == "" {
			cause = why
		}
	}
	for i, w := range want.GetStatuses() {
		g := got.GetStatuses()[i]
		add(w.GetCode() != g.GetCode(), "code", causes[i])
		add(w.GetLimitRemaining() != g.GetLimitRemaining(), "limit_remaining", causes[i])
		add(!proto.Equal(w.GetCurrentLimit(), g.GetCurrentLimit()), "current_limit", "")
	}
	overall := want.GetOverallCode() != got.GetOverallCode()
	if slices.Contains(fields, "code") {
		add(overall, "overall_code", cause)
	} else {
		add(overall, "overall_code", "")
	}
	return cause, fields
}

// examples is how many unexplained differences are shown in full.
const examples = 8

func (c *comparison) report(i int, cause string, fields []string, call, want, got any) {
	for _, field := range fields {
		c.differ[cause+": "+field]++
	}
	if c.calls[cause]++; cause == unexplained && c.calls[cause] <= examples {
		c.t.Logf("call %d at %s differs in %v\n  call: %v\n  theirs: %v\n  ours: %v", i, time.Now().Format("15:04:05.000"), fields, call, want, got)
	}
}
