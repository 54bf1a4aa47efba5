package keylimits

import (
	"flag"
	"testing"
)

var first, seeds = flag.Uint64("first", 1, "the first seed"), flag.Uint64("seeds", 100, "how many")

var conservedSeeds = flag.Uint64("conserved-seeds", 12, "how many seeds for conserved limits")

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

func TestNoFaultOfOneNodeAtATimeLosesACount(t *testing.T) {
	t.Parallel()
	besideDemoted, failed, runs := 0, 0, (*seeds+3)/4
	for seed := *first; seed < *first+runs && failed < 4; seed++ {
		o := RunRetention(seed)
		besideDemoted += o.BesideDemoted
		if o.Err != nil {
			failed++
			t.Error(o.Err)
		}
	}
	t.Logf("%d stops, crashes and cuts happened while a node was demoted", besideDemoted)
	if runs >= 25 && besideDemoted < int(runs/4) {
		t.Error("too few")
	}
}

func TestNoNetworkLetsAConservedKeyExceedItsRate(t *testing.T) {
	t.Parallel()
	var sum ConservedOutcome
	failed, runs := 0, *conservedSeeds
	for seed := *first; seed < *first+runs && failed < 8; seed++ {
		o := RunConserved(seed)
		sum.Divided += o.Divided
		sum.Used += o.Used
		sum.Flapping += o.Flapping
		if o.Err != nil {
			failed++
			t.Error(o.Err)
		}
	}
	t.Logf("%d runs measured %d divided networks, %d flapping ones, and the use of the limit %d times", runs, sum.Divided, sum.Flapping, sum.Used)
	if runs >= 12 && min(sum.Divided, sum.Used, sum.Flapping) < int(runs/6) {
		t.Error("too few")
	}
}
