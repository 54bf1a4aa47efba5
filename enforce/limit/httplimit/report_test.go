package httplimit_test

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/enforce/limit"
	"github.com/subak-io/subak/enforce/limit/httplimit"
	"github.com/subak-io/subak/internal/adapt"
	"github.com/subak-io/subak/internal/adapt/adapttest"
)

type slowBody struct{ io.Reader }

func (b slowBody) Read(p []byte) (int, error) {
	time.Sleep(time.Minute)
	return b.Reader.Read(p)
}

func TestTheHandlerIsTheOriginOfABudgetWithAdapt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFixture()
		judge := adapttest.Adapt(w.budgets[0].Limiter.Origin())
		wrap, _ := httplimit.New(httplimit.Config{Class: w.class(t, "low")})
		h := wrap(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			io.Copy(io.Discard, r.Body)
			time.Sleep(200 * time.Millisecond)
			if r.URL.Path == "/busy" {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
			w.(http.Flusher).Flush()
			time.Sleep(time.Minute) // a slow response body
		}))
		for i := range 10 {
			h.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("POST", []string{"/", "/busy"}[i%2], slowBody{strings.NewReader("x")}))
		}
		if s := judge(); s.Throttled != adapt.One/2 || !adapttest.Near(s.Latency, 200*time.Millisecond) {
			t.Errorf("%+v", s)
		}
	})
}

func TestAProgramReportsItsOwnAttempts(t *testing.T) {
	w := newFixture()
	judge, class := adapttest.Adapt(w.budgets[0].Limiter.Origin()), w.class(t, "low")
	for _, answer := range []limit.Answer{
		{Status: 429}, {Err: context.DeadlineExceeded}, // throttled
		{Status: 200, Cost: 7}, {Err: context.Canceled}, {Status: 404}, {}, {Status: 500}, {Err: io.EOF},
	} {
		class.Begin(limit.Call{}).End(answer)
	}
	if s, cost := judge(), w.budgets[0].Limiter.Origin().UsualCost(); s.Throttled != adapt.One/4 || cost != 7 {
		t.Errorf("%+v at a cost of %d", s, cost)
	}
}

func TestAHandlerWhoseClientsLeaveAfterALongWaitLowersTheRate(t *testing.T) {
	for patience, lowered := range map[time.Duration]bool{200 * time.Millisecond: false, 2 * time.Second: true} {
		synctest.Test(t, func(t *testing.T) {
			w := newFixture()
			second := adapttest.Follow(w.budgets[0].Limiter.Origin(), 1)
			wrap, _ := httplimit.New(httplimit.Config{Class: w.class(t, "low")})
			var state adapt.State
			for _, takes := range []time.Duration{10 * time.Millisecond, time.Hour} {
				h := wrap(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
					select {
					case <-time.After(takes):
					case <-r.Context().Done():
					}
				}))
				for range 5 {
					ctx, hangUp := context.WithCancel(t.Context())
					time.AfterFunc(patience, hangUp)
					h.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, "GET", "/", nil))
				}
				for i := 0; i < 25 && state.Throttled == 0; i++ {
					state = second()
				}
			}
			if (state.Factor < adapt.One) != lowered {
				t.Errorf("clients leave after %v: %+v", patience, state)
			}
		})
	}
}
