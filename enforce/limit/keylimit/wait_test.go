package keylimit_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/enforce/limit"
	"github.com/subak-io/subak/enforce/limit/keylimit"
	counting "github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// The key k may make one call in two seconds, and has just made it.
func TestWaitReturnsAsSoonAsItsOutcomeIsCertainAndCountsARefusalOnce(t *testing.T) {
	const s = time.Second
	l := policy.Limit{Name: "crm", Default: policy.Allowed{Amounts: []policy.Amount{{Units: 1, Period: 2 * s}}}, Keys: map[string]policy.Allowed{"bad": {Blocked: true}}}
	for name, c := range map[string]struct {
		key             string
		cost            int64
		ahead           int
		deadline, close time.Duration
		want            error
		took            time.Duration
		refused         int64
	}{
		"no deadline":           {key: "k", took: 2 * s},
		"a late deadline":       {key: "k", deadline: 3 * s, took: 2 * s},
		"an early deadline":     {key: "k", deadline: s, want: limit.ErrDeadline, refused: 1},
		"too many are ahead":    {key: "k", ahead: 1, deadline: 3 * s, want: limit.ErrDeadline, refused: 1},
		"too large":             {key: "k", cost: 2, want: limit.ErrCost, refused: 1},
		"blocked":               {key: "bad", want: limit.ErrBlocked},
		"the node is shut down": {key: "k", close: s, want: limit.ErrClosed, took: s},
	} {
		synctest.Test(t, func(t *testing.T) {
			m, done := replicas(t, time.Millisecond, l)[0], make(chan struct{})
			keys, ctx := keylimit.New(&m.Service, done), t.Context()
			keys.Decide(ctx, keylimit.Call{Limit: "crm"}, "k")
			var others sync.WaitGroup
			defer others.Wait()
			for range c.ahead {
				others.Go(func() { keys.Wait(t.Context(), keylimit.Call{Limit: "crm"}, "k") })
				time.Sleep(100 * time.Millisecond)
			}
			if c.deadline > 0 {
				var cancel func()
				ctx, cancel = context.WithTimeout(ctx, c.deadline)
				defer cancel()
			}
			if c.close > 0 {
				time.AfterFunc(c.close, func() { close(done) })
			}
			began := time.Now()
			d, err := keys.Wait(ctx, keylimit.Call{Limit: "crm", Cost: c.cost}, c.key)
			refused := m.Limits().Entries[0].Counts[counting.Refused].Load()
			if took := time.Since(began).Round(s / 4); !errors.Is(err, c.want) || d.OK != (err == nil) || took != c.took || refused != c.refused {
				t.Errorf("%s: got %v after %v, with %d refusals", name, err, took, refused)
			}
		})
	}
}

func TestASmallCallDoesNotOvertakeALargeOneThatWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := keylimittest.Limit(3)
		keys, order := keylimit.New(&replicas(t, time.Millisecond, l)[0].Service, nil), make(chan int64, 3)
		for _, cost := range []int64{2, 3, 1} {
			go func() {
				keys.Wait(t.Context(), keylimit.Call{Limit: l.Name, Cost: cost}, "k")
				order <- cost
			}()
			time.Sleep(time.Second)
		}
		if got := []int64{<-order, <-order, <-order}; !slices.Equal(got, []int64{2, 3, 1}) {
			t.Errorf("got %v", got)
		}
	})
}
