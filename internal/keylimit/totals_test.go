package keylimit_test

import (
	"testing"

	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// A monthly amount also adds to its limit's total, which a daily one does not.
func BenchmarkCalendarDecision(b *testing.B) {
	for _, period := range []calendar.Period{calendar.Day, calendar.Month} {
		b.Run(string(period), func(b *testing.B) {
			limit := keylimittest.Limit(1)
			limit.Default.Amounts = []policy.Amount{{Units: 1 << 40, Calendar: period}}
			l := keylimittest.New(b, true, limit).Limits()
			e, charges := l.Entries[0], make([]keylimit.Charge, 0, 1)
			for b.Loop() {
				if charges, _ = e.AppendCharges(charges[:0], e.Hash([]byte("customer")), "", 1); !l.Decide(b.Context(), charges) {
					b.Fatal("refused")
				}
			}
		})
	}
}
