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
	limiter, request := h.Core.Budgets()[0].Limiter, enforce.Request{Cost: 1}
	verdict := limiter.DecideRequest(h.Reading(), request)
	if !verdict.OK || h.share() > h.base()/20 {
		t.Fatalf("the test needs an admission from a small share, but got %+v from %d of %d", verdict, h.share(), h.base())
	}
	limiter.Adjust(h.Reading(), request, verdict, 5*int64(h.base()/allocator.Unit))
	if wait := limiter.RetryAfter(h.Reading(), 0, 1); wait == 0 || wait > enforce.NoToken+time.Second {
		t.Errorf("a debt that the base repays in 5 s has a wait of %v", wait)
	}
}
