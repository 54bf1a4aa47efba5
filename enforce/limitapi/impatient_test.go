package limitapi

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestCallersThatHangUpDoNotExceedALimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var allowed atomic.Int64
		var calls sync.WaitGroup
		nodes := three(t)
		ctx, hangUp := context.WithCancel(t.Context())
		time.AfterFunc(50*time.Microsecond, hangUp) // before any owner's response
		for _, n := range nodes {
			for range 5 {
				calls.Go(func() {
					if n.send(newRequest("limit", `{"name": "sms", "key": "k"}`).WithContext(ctx)).Allowed {
						allowed.Add(1)
					}
				})
			}
		}
		calls.Wait()
		if got := allowed.Load(); got != 3 {
			t.Errorf("%d calls were allowed, want 3", got)
		}
	})
}
