package sharedbucket_test

import (
	"testing"

	"github.com/subak-io/subak/internal/sharedbucket"
)

// Otherwise a proxy and its node would both store the burst of the same rate.
func TestAWholeBurstIsGrantedOnlyWhileTheBucketsFollowTheirRate(t *testing.T) {
	var w sharedbucket.WholeBursts
	wantEqual(t, "claimed before any claim", w.Update(-5, true), false)
	wantEqual(t, "granted before the control loop knows of a claim", w.Claim(100), false)
	wantEqual(t, "claimed", w.Update(10, false), true)
	wantEqual(t, "granted while the node keeps its buckets", w.Claim(50), false)
	wantEqual(t, "claimed until the latest end", w.Update(99, true), true)
	wantEqual(t, "granted while the buckets follow their rate", w.Claim(100), true)
	wantEqual(t, "claimed at the end", w.Update(100, true), false)
	wantEqual(t, "granted when the node may keep its buckets again", w.Claim(200), false)
}
