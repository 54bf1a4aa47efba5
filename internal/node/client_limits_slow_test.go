//go:build slow

package node

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"
)

func TestAClientThatWaitsForRetryAfterThenPasses(t *testing.T) {
	t.Parallel()
	for _, budget := range []string{
		"limit: 1/s", idle + "tenants: {each: 2/3s per node}", "limit: 1/s, tenants: {fair: true}", idle + "tenants: {named: [{name: acme, limit: 1/s}]}",
	} {
		for _, via := range clientFrontends {
			t.Run(via+" "+budget, func(t *testing.T) {
				inVirtualTime(t, func(t *testing.T) {
					s := startAPINode(t, budget, "")
					eventually(t, "a request passes", func() bool { return s.request(via, "acme", "/first").status == http.StatusOK })
					_, a := s.spend(via, "acme")
					seconds, err := strconv.Atoi(a.retryAfter)
					if err != nil || seconds > 3 {
						t.Fatalf("%+v: %v", a, err)
					}
					<-time.After(time.Duration(seconds) * time.Second) // the test is that exactly this wait suffices
					if again := s.request(via, "acme", "/"); again.status != http.StatusOK {
						t.Errorf("told %+v, and then %+v", a, again)
					}
				})
			})
		}
	}
}

func TestResponsesStateALimitAsItWasConfigured(t *testing.T) {
	t.Parallel()
	for budget, want := range map[string]limitInfo{
		"limit: 6000/min":                          {q: 6000, w: 60},
		"limit: 1000/min, burst: 1s":               {q: 1000, w: 60},
		"limit: 1000/min, burst: 1m":               {q: 1000, w: 60},
		"limit: 500/10s":                           {q: 500, w: 10},
		"limit: 5MB/s":                             {q: 5_000_000, w: 1, unit: "content-bytes"},
		"limit: 200k tokens/min":                   {q: 200_000, w: 60, unit: "tokens"},
		"limit: 100000M/hour":                      {q: 100_000_000_000, w: 3600},
		idle + "tenants: {each: 600/min per node}": {q: 600, w: 60},
		idle + "tenants: {each: 0.5/s per node}":   {q: 30, w: 60},
		"limit: 60M/min, tenants: {each: 0.001%}":  {q: 600, w: 60},
	} {
		t.Run(budget, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				s := startAPINode(t, budget, "")
				s.await(4)
				if strings.Contains(budget, "tenants") {
					s.await(60_000) // otherwise the class would have fewer units left than the tenant
				}
				for _, via := range []string{"proxy", "rls", "middleware"} {
					if a := s.request(via, via, "/"); a.q != want.q || a.w != want.w || a.unit != want.unit || a.r*a.w > a.q*a.t {
						t.Errorf("%s: %+v, want q=%d;qu=%q;w=%d, and no faster pace", via, a, want.q, want.unit, want.w)
					}
				}
			})
		})
	}
}

func TestTheWholeNameOfATenantCountsHoweverLong(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		for _, fair := range []string{"false", "true"} {
			s := startAPINode(t, idle+"tenants: {each: 1/hour per node, fair: "+fair+"}", "")
			s.await(100)
			for _, via := range clientFrontends {
				for _, length := range []int{63, 128, 1000, 30_000} {
					for _, name := range []string{"a%s", "b%s", "%sa", "%sb"} {
						if passed, _ := s.spend(via, via+fmt.Sprintf(name, strings.Repeat("x", length))); passed != 1 {
							t.Errorf("%s: %d requests of %q with %d bytes passed, want 1", via, passed, name, length)
						}
					}
				}
			}
		}
	})
}
