package origin

import (
	"net/http/httptest"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestAQueueServesAtItsCapacity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, _ := New(Config{})
		q, began := o.NewQueue(100, 1), time.Now()
		var wg sync.WaitGroup
		for range 1000 {
			wg.Go(func() { q.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("GET", "/", nil)) })
		}
		wg.Wait()
		if took, n := time.Since(began), q.Arrivals(began, time.Second, 1)[0]; n != 1000 || took < 9*time.Second || took > 11*time.Second {
			t.Errorf("%d requests took %v, want 1000 in about 10s", n, took)
		}
	})
}
