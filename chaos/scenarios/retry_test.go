package scenarios

import (
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
)

func TestALenderInDebtReportsNoWaitBeyondTheReturnOfItsBase(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, fiveNodes)
	w.start()
	h := w.hosts[1]
	h.load[0], w.hosts[0].load[0] = 20, 50_000
	w.run(3 * time.Second)
	h.load[0] = 0
	w.run(300 * time.Millisecond)
	ticket := &enforce.Ticket{Limiter: h.Core.Budgets()[0].Limiter, Request: enforce.Request{Cost: 1}}
	if !ticket.Decide(h.Reading()) || h.share() > h.base()/20 {
		t.Fatalf("the test needs an admission from a small share, but got %+v from %d of %d", ticket.Verdict(), h.share(), h.base())
	}
	ticket.Adjust(h.Reading(), 5*int64(h.base()/allocator.Unit))
	if wait := ticket.RetryAfter(h.Reading()); wait == 0 || wait > enforce.NoToken+time.Second {
		t.Errorf("a debt that the base repays in 5 s has a wait of %v", wait)
	}
}
