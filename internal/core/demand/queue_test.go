package demand

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/queue"
)

func TestANodeDemandsItsBaseWhileARequestWaitsForTheFirstShare(t *testing.T) {
	const limit = 1000 * allocator.Unit
	alloc, err := allocator.New(allocator.Spec{Budget: limit, Weights: []int64{1, 3}, Classes: []allocator.ClassSpec{{Name: "c", Reservation: limit}}})
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		began, room, l := time.Now(), new(queue.Queue), enforce.NewLimiter(enforce.LimiterConfig{Classes: 1, Cores: 1}, 0)
		now := func() int64 { return int64(time.Since(began)) }
		g, err := gate.New(
			gate.Config{Name: "edge", Backends: []gate.Backend{{URL: &url.URL{Scheme: "http", Host: "127.0.0.1:1"}}}, Default: gate.Target{Budget: "b", Class: "c"}},
			gate.Deps{Limits: gate.Budgets{{Name: "b", Classes: []string{"c"}, Limiter: l}}, Now: now, Room: room})
		if err != nil {
			t.Fatal(err)
		}
		defer g.Close()
		m := New(Config{Classes: 1, Limit: limit, Tick: 200 * time.Millisecond}, now())
		after := func(d time.Duration) (jumped bool) {
			time.Sleep(d)
			jumped, _ = m.Read(now(), l, nil, false)
			m.Claim(now(), alloc, 0, false)
			return jumped
		}
		room.SetCold(true)
		go g.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/", nil))
		if jumped := after(100 * time.Millisecond); !jumped || m.Demand[0] != limit/4 {
			t.Errorf("with a request waiting: demand %v, sent at once: %v; want the base at once", m.Demand[0], jumped)
		}
		room.SetCold(false)
		for range 10 {
			after(100 * time.Millisecond)
		}
		if m.Demand[0] > limit/100 {
			t.Errorf("a second later the demand is still %v", m.Demand[0])
		}
	})
}
