package keylimits

import (
	"flag"
	"testing"
)

var first, seeds = flag.Uint64("first", 1, "the first seed"), flag.Uint64("seeds", 100, "how many")

func TestNoFaultLetsAStrictKeyExceedItsLimit(t *testing.T) {
	t.Parallel()
	admitted, holds, forgot, failed := 0, 0, 0, 0
	for seed := *first; seed < *first+*seeds && failed < 4; seed++ {
		o := Run(seed)
		holds += o.Holds
		admitted += o.Admitted
		if o.LostState {
			forgot++
		}
		if o.Err != nil {
			failed++
			t.Error(o.Err)
		}
	}
	t.Logf("%d admissions and %d holds were checked; in %d of %d runs a majority lost its state", admitted, holds, forgot, *seeds)
	if admitted < 20*int(*seeds) || holds < 10*int(*seeds) {
		t.Error("too few")
	}
}
