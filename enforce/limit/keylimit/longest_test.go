package keylimit_test

import (
	"math"
	"testing"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/limit"
	"github.com/subak-io/subak/enforce/limit/grpclimit"
	"github.com/subak-io/subak/enforce/limit/httplimit"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
)

func TestAKeysRefusalNamesAClassThatRefusesForLonger(t *testing.T) {
	const rate = allocator.Unit / 200
	l := enforce.NewLimiter(enforce.LimiterConfig{Classes: 1}, 0)
	l.Schedule().Set(0, []bucket.Step{{Until: math.MaxInt64, Total: rate, Classes: []allocator.Rate{rate}}})
	class, err := limit.NewSet(limit.Config{Limits: oneLimiter{l}, Now: func() int64 { return int64(time.Hour) }}).Class("origin", "all")
	if err != nil {
		t.Fatal(err)
	}
	keys := handle(t, keylimittest.Limit(1))
	if w := get(t, httplimit.Config{Keys: keys, Class: class}, nil); w.Code != 200 {
		t.Fatalf("status %d", w.Code)
	}
	for class.Allow() {
		continue
	}
	want := class.Decide(limit.Call{}).RetryAfter()
	if w := get(t, httplimit.Config{Keys: keys, Class: class}, nil); w.Code != 429 || len(w.Header().Get("Retry-After")) != 3 {
		t.Errorf("%d %v, want a wait of %v", w.Code, w.Header(), want)
	}
	if s := invoke(grpclimit.Config{Keys: keys, Class: class}); s.Details()[0].(*errdetails.RetryInfo).GetRetryDelay().AsDuration() != want {
		t.Errorf("%v, want a wait of %v", s, want)
	}
}
