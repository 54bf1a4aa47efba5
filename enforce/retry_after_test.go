package enforce_test

import (
	"testing"
	"time"

	"github.com/subak-io/subak/enforce"
)

func offered(l *enforce.Limiter, class int) enforce.Counts {
	dst := make([]enforce.Counts, l.Classes())
	l.Counts(dst)
	return dst[class]
}

func TestRetriesInsideRetryAfterAreNotDemand(t *testing.T) {
	l := limiter(enforce.LimiterConfig{Classes: 2}, perSecond(1, 1))
	const alice, bob = 111, 222
	now := sec + 1000
	l.DecideRequest(now, &enforce.Request{Cost: 1, Client: alice}, nil) // admitted, the bucket is empty now
	for range 50 {
		l.DecideRequest(now, &enforce.Request{Cost: 3, Client: bob}, nil) // refused: the cost exceeds the bucket's size
	}
	if c := offered(l, 0); c.Offered != 4 || c.Refused != 150 || c.Retries != 147 {
		t.Fatalf("hammering counted as demand: %+v", c)
	}
	// The client's Retry-After was NoToken. Its requests count as retries for that long, and then
	// as new again.
	l.DecideRequest(now+int64(enforce.NoToken)-sec, &enforce.Request{Cost: 3, Client: bob}, nil)
	if c := offered(l, 0); c.Offered != 4 {
		t.Fatalf("inside Retry-After: %+v", c)
	}
	l.DecideRequest(now+int64(enforce.NoToken)+sec, &enforce.Request{Cost: 3, Client: bob}, nil)
	if c := offered(l, 0); c.Offered != 7 {
		t.Fatalf("after Retry-After: %+v", c)
	}
	// Another class, another client, an unknown client: all new.
	l.DecideRequest(now, &enforce.Request{Class: 1, Cost: 3, Client: bob}, nil)
	l.DecideRequest(now, &enforce.Request{Class: 1, Cost: 3, Client: alice}, nil)
	l.DecideRequest(now, &enforce.Request{Class: 1, Cost: 3}, nil)
	l.DecideRequest(now, &enforce.Request{Class: 1, Cost: 3}, nil)
	if c := offered(l, 1); c.Offered != 12 {
		t.Fatalf("new requests: %+v", c)
	}
}

func TestAdmittedRetryUsesTheMarkUp(t *testing.T) {
	l := limiter(enforce.LimiterConfig{Classes: 1}, perSecond(2))
	const carol = 333
	l.DecideRequest(0, &enforce.Request{Cost: 1, Client: carol}, nil) // refused: empty at the start
	if v := l.DecideRequest(600*ms, &enforce.Request{Cost: 1, Client: carol}, nil); !v.OK {
		t.Fatalf("got %+v", v)
	}
	if c := offered(l, 0); c.Offered != 1 || c.Admitted != 1 || c.Retries != 1 {
		t.Fatalf("one request sent twice: %+v", c)
	}
	l.DecideRequest(601*ms, &enforce.Request{Cost: 1, Client: carol}, nil)
	if c := offered(l, 0); c.Offered != 2 {
		t.Fatalf("her next request is new: %+v", c)
	}
}

func TestEvictedClientCountsAsNewAndMemoryIsBounded(t *testing.T) {
	l := limiter(enforce.LimiterConfig{Classes: 1, Clients: 64}, perSecond(0))
	for client := range uint64(100_000) {
		l.DecideRequest(0, &enforce.Request{Cost: 1, Client: client + 1}, nil)
	}
	if c := offered(l, 0); c.Offered != 100_000 {
		t.Fatalf("distinct clients: %+v", c)
	}
	l.DecideRequest(0, &enforce.Request{Cost: 1, Client: 1}, nil) // evicted long ago
	if c := offered(l, 0); c.Offered != 100_001 {
		t.Fatalf("evicted client: %+v", c)
	}
	l.DecideRequest(0, &enforce.Request{Cost: 1, Client: 1}, nil)
	if c := offered(l, 0); c.Offered != 100_001 {
		t.Fatalf("tracked client: %+v", c)
	}
}

func TestRepeatTableRetainsMostClientsAtItsConfiguredSize(t *testing.T) {
	const clients = 1 << 12
	l := limiter(enforce.LimiterConfig{Classes: 1, Clients: 2 * clients}, perSecond(0))
	for range 2 {
		for client := range uint64(clients) {
			l.DecideRequest(0, &enforce.Request{Cost: 1, Client: client + 1}, nil)
		}
	}
	if c := offered(l, 0); c.Retries < clients*75/100 {
		t.Fatalf("%d of %d retries recognised", c.Retries, clients)
	}
}

func TestMarkDoesNotReviveWhenTheGrainCounterWraps(t *testing.T) {
	l := limiter(enforce.LimiterConfig{Classes: 1}, perSecond(0))
	l.DecideRequest(5*sec, &enforce.Request{Cost: 1, Client: 7}, nil)
	wrap := int64(1<<32) * int64(10*time.Millisecond)
	for _, later := range []int64{wrap / 2, wrap / 4, wrap - 7200*sec} {
		before := offered(l, 0).Offered
		l.DecideRequest(5*sec+later, &enforce.Request{Cost: 1, Client: 7}, nil)
		if got := offered(l, 0).Offered; got != before+1 {
			t.Fatalf("a mark of %v ago still counts", time.Duration(later))
		}
		l = limiter(enforce.LimiterConfig{Classes: 1}, perSecond(0))
		l.DecideRequest(5*sec, &enforce.Request{Cost: 1, Client: 7}, nil)
	}
}
