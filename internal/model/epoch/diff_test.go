package epoch

import (
	"slices"
	"testing"
	"time"
)

func TestOnlyNewRemovedAndResizedLimitsAreDifferencesOfAValue(t *testing.T) {
	fresh := written("api=20 new=1 web=10").edited(func(d *Document) {
		*d = *d.WithNodes([]Node{{"ams", 1}, {"sin", 1}})
		d.budget("web").Shadow = true
	})
	var got []string
	for _, d := range slices.DeleteFunc(Diff(written("api=100 web=10 #old=5"), fresh), func(d Difference) bool { return !d.OfLimitValue() }) {
		got = append(got, d.Subject)
	}
	wantLines(t, "subjects", slices.Sorted(slices.Values(got)), "budget api", "budget new", "key limit old")
}

func TestAnotherUnitIsAnotherLimitWithOtherReserves(t *testing.T) {
	inBytes := written("api=100").edited(func(d *Document) { d.Budgets[0].Unit = "B/s" })
	wantLines(t, "differences", Diff(written("api=100"), inBytes), "budget api: limit 100/s -> 100B/s", "budget api: class all: reservation 100/s -> 100B/s")
}

func TestARateIsShownForItsPeriodOnlyIfItIsAWholeAmount(t *testing.T) {
	wantLines(t, "rates", []LimitValue{
		{Budget: "api", Rate: 666_666, Unit: "/s", Period: time.Minute},
		{Budget: "api", Rate: 675_000, Unit: "/s", Period: time.Minute},
	}, "40/min", "0.675/s")
}
