package enforce_test

import (
	"testing"
	"time"

	"github.com/subak-io/subak/enforce"
)

func TestWaitingForATenantLimitIsDemandOnThatLimitOnly(t *testing.T) {
	limit := plain(0, 0)
	l := fair(enforce.LimiterConfig{}, limit)
	ticket := enforce.Ticket{Limiter: l, Request: acme(3), Waits: true}
	for range 10 {
		if ticket.Decide(now) {
			t.Fatal("the request does not wait for a share of its tenant's limit")
		}
		ticket.ReportWaiting(now, 100*time.Millisecond, 20, 20)
	}
	var own, class [1]enforce.Counts
	limit.Counts(own[:])
	l.Counts(class[:])
	q := l.Awaited(now, 0)
	if own[0].Offered != 60 || class[0] != (enforce.Counts{}) || q != (enforce.Queue{ByTenant: true}) {
		t.Errorf("20 requests of 3 units wait for a second: the tenant's limit counts %+v, the class %+v, and %+v await it", own[0], class[0], q)
	}
}
