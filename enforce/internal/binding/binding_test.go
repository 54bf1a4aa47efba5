package binding

import (
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/subak-io/subak/allocator"
)

func TestAmountIsReportedAsConfiguredDespiteRateRounding(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		amount, seconds := rapid.Int64Range(1, 1e11).Draw(t, "amount"), rapid.Int64Range(1, 7*86400).Draw(t, "seconds")
		period := time.Duration(seconds) * time.Second
		if l := AsWritten(allocator.Rate(amount*1e6/seconds), period); l.Quota != amount || l.Window != period {
			t.Fatalf("reported %d in %v", l.Quota, l.Window)
		}
	})
}

func TestRateBelowOnePerWindowIsNotReportedAsZero(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		rate := rapid.Int64Range(1, 2e6).Draw(t, "rate")
		l := About(allocator.Rate(rate), time.Second)
		if l.Quota < 1 || l.Quota*1e6 > rate*int64(l.Window/time.Second) {
			t.Fatalf("reported %d in %v", l.Quota, l.Window)
		}
	})
}

func TestRemainingOverResetNeverExceedsTheLimit(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		quota, window := rapid.Int64Range(1, 1e9).Draw(t, "quota"), rapid.Int64Range(1, 86400).Draw(t, "window")
		left := rapid.Int64Range(0, 100*quota).Draw(t, "left")
		l := Limit{Quota: quota, Window: time.Duration(window) * time.Second}.With(left, 0)
		if reset := int64(l.Reset / time.Second); left*window > quota*reset || left*window <= quota*(reset-1) {
			t.Fatalf("r=%d;t=%d", left, reset)
		}
	})
}
