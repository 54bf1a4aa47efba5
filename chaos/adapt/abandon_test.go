package main

import (
	"math/rand/v2"
	"testing"
)

// The origin can serve 90/s and gets 80/s. After a stall of 6 s, its queue would stay longer than
// its clients' patience for half a minute, during which it works only for clients that have left.
func TestAnOriginThatOnlyWorksOffAbandonedRequestsIsRelieved(t *testing.T) {
	t.Parallel()
	for _, limit := range []float64{100, 500} {
		for _, nodes := range []int{1, 5} {
			healthy := Origin{Workers: 9, Service: 0.1, Network: 0.001, Spread: logNormal(0.1)}
			s := Scenario{Before: healthy, During: healthy, Event: 10, Recovery: 16, End: 70, Limit: limit, Demand: 80 / limit}
			s.During.Frozen, s.Patience = true, func(int) float64 { return 2 }
			r := Run(s, Subak, nodes, 1)
			served := func(from, to int) (fraction float64) {
				for _, second := range r.Seconds[from:to] {
					fraction += second.Served / 80 / float64(to-from)
				}
				return fraction
			}
			t.Logf("limit %g, %d nodes: %.2f served in the 26 s after the stall, and %.2f later", limit, nodes, served(16, 42), served(42, 68))
			if served(16, 42) < 0.5 || served(42, 68) < 0.9 || r.Seconds[16].State.Reason == 0 {
				t.Errorf("limit %g, %d nodes: too few are served; at the end of the stall the state is %+v", limit, nodes, r.Seconds[16].State)
			}
		}
	}
}

func TestClientsThatHangUpOnAHealthyOriginLowerNothing(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		origin   Origin
		patience [2]float64 // of two tenants, of which the first sends 95 % of the requests
	}{
		"at once":                     {Origin{Service: 0.1}, [2]float64{0.001, 0}},
		"all at the usual latency":    {Origin{Service: 2, Spread: logNormal(0.3)}, [2]float64{2, 2}},
		"all on long polls, but late": {Origin{Service: 0.1, Spread: halfArePolls}, [2]float64{5, 5}},
	} {
		s := steady(name, 100, 60, c.origin)
		s.Tenants = 2
		s.Heavy = 0.9
		s.Patience = func(tenant int) float64 { return c.patience[tenant] }
		expectation{lowered: 1e-9}.check(t, s)
	}
}

// Each node gets a request every two seconds, so often only its peers see that later requests are served.
func TestAbandonedLongPollsAtQuietNodesLowerNothing(t *testing.T) {
	t.Parallel()
	s := steady("long polls", 10, 60, Origin{Service: 0.1, Spread: halfArePolls})
	s.Patience = func(int) float64 { return 5 }
	for seed := range uint64(5) {
		if r := Run(s, Subak, 20, seed+1); r.Lowered > 0 {
			t.Errorf("seed %d: %s", seed+1, r.describe())
		}
	}
}

func halfArePolls(r *rand.Rand) float64 { return [...]float64{1, 600}[r.IntN(2)] }
