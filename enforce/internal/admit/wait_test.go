package admit_test

import (
	"testing"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/internal/admit"
)

func TestPollsAddNothingToTheDemandOnATenantsLimit(t *testing.T) {
	limit := plain(0, 0)
	ts := []admit.Ticket{{Limiter: admit.Of(fair(enforce.LimiterConfig{}, limit)), Request: acme(3)}}
	for poll := range 100 {
		if !admit.AwaitAll(now, ts, poll == 0) {
			t.Fatal("the request does not wait for a share of its tenant's limit")
		}
	}
	var counts [1]enforce.Counts
	if limit.Counts(counts[:]); counts[0].Offered != 3 {
		t.Errorf("one waiting request of 3 units is a demand of %d", counts[0].Offered)
	}
}
