//go:build sidebyside

package sidebyside

import (
	"flag"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	rls "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
)

var unset = flag.Bool("unset", false, "leave costs_afterwards out, to see the limits overspent")

const (
	perSecond = 4000 // the limit of each budget and key
	playFor   = 30 * time.Second
	callTakes = 500 * time.Millisecond
)

func TestCostsAfterwards(t *testing.T) {
	costs, setting := []int64{50, 2000, 20_000}, ", costs_afterwards: true"
	if *unset {
		setting = ""
	}
	var budgets []string
	domains := []string{"{name: key" + setting + "}"}
	for _, cost := range costs {
		budgets = append(budgets, fmt.Sprintf("{name: b%d, limit: %d tokens/s}", cost, perSecond))
		domains = append(domains, fmt.Sprintf("{name: b%d, budget: b%[1]d%s}", cost, setting))
	}
	config := fmt.Sprintf(`budgets: [%s]
key_limits: [{name: per-user, match: {descriptor: {user: "*"}}, per: {descriptor: user}, limit: %d/10s}]
envoy: [{name: e, listen: "$LISTENER", on_unknown: allow, domains: [%s]}]`, strings.Join(budgets, ", "), 10*perSecond, strings.Join(domains, ", "))
	for _, count := range []int{1, 3} {
		t.Run(fmt.Sprint(count, " nodes"), func(t *testing.T) {
			s, nodes := startOurs(t, count, config)
			watchPauses(t)
			var playing sync.WaitGroup
			for _, cost := range costs {
				playing.Go(func() { gateway(t, s, fmt.Sprint("b", cost), "team", cost, perSecond) })
				playing.Go(func() { gateway(t, s, "key", "user", cost, 0) })
			}
			playing.Wait()
			t.Logf("warnings in the log: %d; alarms: %v", strings.Count(nodes[0].Log(), "costs_afterwards"), nodes[0].Status().Alarms)
		})
	}
}

// gateway simulates a gateway whose demand is at least twice the limit. Before each call it sends a
// rate limit request with 0 hits, and after the call it reports the actual cost.
func gateway(t *testing.T, s *side, domain, key string, cost, burst int64) {
	var mu sync.Mutex
	var used int64
	var calls sync.WaitGroup
	flying, peak := make([]int64, len(s.clients)), make([]int64, len(s.clients))
	ask := func(node int, hits int64) bool {
		res, err := s.ask(t.Context(), node, single(domain, key, fmt.Sprint(cost), hits))
		if err != nil {
			t.Error(err)
		}
		return res.GetOverallCode() == rls.RateLimitResponse_OK
	}
	fly := func(node int, units int64) {
		mu.Lock()
		defer mu.Unlock()
		used, flying[node] = used+max(units, 0), flying[node]+units
		peak[node] = max(peak[node], flying[node])
	}
	start, gap := time.Now(), min(time.Duration(cost)*time.Second/(2*perSecond), 200*time.Millisecond)
	for i := range int(playFor / gap) {
		time.Sleep(time.Until(start.Add(time.Duration(i) * gap)))
		calls.Go(func() {
			if node := i % len(s.clients); ask(node, 0) {
				fly(node, cost)
				time.Sleep(callTakes)
				ask(node, cost)
				fly(node, -cost)
			}
		})
	}
	calls.Wait()
	limit, inFlight := int64(playFor.Seconds())*perSecond, int64(0)
	for _, n := range peak {
		inFlight += n
	}
	t.Logf("%s, cost %d: used %d, %.2f of the limit; %d in flight", domain, cost, used, float64(used)/float64(limit), inFlight)
	if used > limit+burst+inFlight || used < limit*8/10 {
		t.Errorf("%s, cost %d: want %d to %d", domain, cost, limit*8/10, limit+burst+inFlight)
	}
}
