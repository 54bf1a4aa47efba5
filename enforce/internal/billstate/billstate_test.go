package billstate_test

import (
	"math"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/cost"
	"github.com/subak-io/subak/enforce/internal/admit"
	"github.com/subak-io/subak/enforce/internal/billstate"
	"github.com/subak-io/subak/enforce/internal/cause"
)

func TestABillDecidesTheTicketsThatAFrontendSupplies(t *testing.T) {
	l := enforce.NewLimiter(enforce.LimiterConfig{Classes: 1}, 0)
	l.SetSchedule(0, []enforce.Step{{Until: math.MaxInt64, Total: 10 * allocator.Unit, Classes: []allocator.Rate{10 * allocator.Unit}}})
	for _, want := range []cause.Cause{cause.None, cause.Class} {
		bill, tickets := &cost.Bill{Tariffs: []*cost.Tariff{nil}}, []admit.Ticket{{Limiter: admit.Of(l), Request: admit.Request{Cost: 6}}}
		*billstate.Tickets(bill) = tickets
		if admitted := bill.Admit(int64(time.Minute), 0); admitted != (want == cause.None) || tickets[0].Cause() != want {
			t.Errorf("got %t and %v, want %v", admitted, tickets[0].Cause(), want)
		}
	}
}
