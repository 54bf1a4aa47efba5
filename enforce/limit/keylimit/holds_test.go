package keylimit_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/subak-io/subak/enforce/limit/grpclimit"
	"github.com/subak-io/subak/enforce/limit/httplimit"
	"github.com/subak-io/subak/enforce/limit/keylimit"
	counting "github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// endlessStream always has another message.
type endlessStream struct {
	grpc.ServerStream
	ctx context.Context
}

func (s endlessStream) Context() context.Context { return s.ctx }
func (endlessStream) RecvMsg(any) error          { return nil }

// loginServers returns the ways in which a program can run a login under key limits.
func loginServers(t *testing.T) map[string]func(ctx context.Context, keys *keylimit.Limits, login func() (status int)) {
	asError := func(httpStatus int) error {
		return status.Error(map[int]codes.Code{200: codes.OK, 401: codes.Unauthenticated}[httpStatus], "")
	}
	return map[string]func(context.Context, *keylimit.Limits, func() int){
		"http": func(ctx context.Context, keys *keylimit.Limits, login func() int) {
			wrap, _ := httplimit.New(httplimit.Config{Keys: keys})
			wrap(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				w.WriteHeader(login())
			})).ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, "GET", "/", nil))
		},
		"unary": func(ctx context.Context, keys *keylimit.Limits, login func() int) {
			grpclimit.Config{Keys: keys}.UnaryServer()(ctx, nil, &grpc.UnaryServerInfo{FullMethod: "/a.B/C"},
				func(context.Context, any) (any, error) { return nil, asError(login()) })
		},
		"stream": func(ctx context.Context, keys *keylimit.Limits, login func() int) {
			grpclimit.Config{Keys: keys, Messages: true}.StreamServer()(nil, endlessStream{ctx: ctx}, &grpc.StreamServerInfo{FullMethod: "/a.B/C"},
				func(_ any, s grpc.ServerStream) error {
					for range 3 {
						if err := s.RecvMsg(nil); err != nil {
							t.Errorf("a stream's own holds refuse its message: %v", err)
						}
					}
					return asError(login())
				})
		},
	}
}

// causeOf makes a call that succeeds if it is admitted.
func causeOf(t *testing.T, keys *keylimit.Limits, limit string) string {
	d, err := keys.Decide(t.Context(), keylimit.Call{Limit: limit}, "")
	if err != nil {
		t.Fatal(err)
	}
	defer d.Done()
	d.SetStatus(http.StatusOK)
	return d.Cause.String()
}

func TestAHandlerHoldsItsSlotAndItsGuessUntilItEnds(t *testing.T) {
	logins := keylimittest.Limit(1)
	logins.CountStatus = []int{401}
	slots := policy.Limit{Name: "slots", Per: logins.Per, Concurrent: 1}
	for server, serve := range loginServers(t) {
		for ending, tt := range map[string]struct {
			login func(hangUp func()) int
			want  string
		}{
			"success": {func(func()) int { return 200 }, "none"},
			"failure": {func(func()) int { return 401 }, "key-limit"},
			"hang-up": {func(hangUp func()) int { hangUp(); return 200 }, "key-limit"},
			"panic":   {func(func()) int { panic("in the handler") }, "key-limit"},
		} {
			keys, during := handle(t, logins, slots), ""
			causes := func() string { return causeOf(t, keys, "slots") + " " + causeOf(t, keys, "per-key") }
			func() {
				ctx, hangUp := context.WithCancel(t.Context())
				defer func() { recover(); hangUp() }()
				serve(ctx, keys, func() int { during = causes(); return tt.login(hangUp) })
			}()
			causes() // if these calls were not settled, they would cause the next ones to be refused
			if after := causes(); during != "concurrent held" || after != "none "+tt.want {
				t.Errorf("%s, %s: %q during the request, and %q after it", server, ending, during, after)
			}
		}
	}
}

func TestParallelRequestsWaitForTheStatusOfEarlierOnes(t *testing.T) {
	for server, serve := range loginServers(t) {
		synctest.Test(t, func(t *testing.T) {
			l := keylimittest.Limit(5)
			l.CountStatus, l.Ban = []int{401}, time.Hour
			m := keylimittest.Three(t, time.Millisecond)[0]
			m.Set(counting.NewLimits([]policy.Limit{l}, counting.Environment{Counter: m.Counter}))
			keys := keylimit.New(&m.Service, nil)
			for _, tt := range []struct {
				takes          time.Duration
				status, served int
			}{{500 * time.Millisecond, 200, 20}, {6 * time.Second, 200, 5}, {time.Second, 401, 5}} {
				var served atomic.Int64
				var requests sync.WaitGroup
				for range 20 {
					requests.Go(func() {
						serve(t.Context(), keys, func() int { served.Add(1); time.Sleep(tt.takes); return tt.status })
					})
				}
				requests.Wait()
				if served.Load() != int64(tt.served) {
					t.Errorf("%s, %+v: %d of 20 requests were served", server, tt, served.Load())
				}
			}
			if refused := m.Limits().Entries[0].Counts[counting.Refused].Load(); refused != 30 {
				t.Errorf("%s: the metrics have %d refusals, want 30", server, refused)
			}
		})
	}
}

func TestAGuessCountsIfTheMiddlewareSeesNoStatus(t *testing.T) {
	logins := keylimittest.Limit(1)
	logins.CountStatus = []int{401}
	for name, handler := range map[string]http.HandlerFunc{
		"an outer layer writes the error":  func(http.ResponseWriter, *http.Request) {},
		"the handler takes the connection": func(w http.ResponseWriter, _ *http.Request) { w.(http.Hijacker).Hijack() },
	} {
		keys := handle(t, logins)
		wrap, _ := httplimit.New(httplimit.Config{Keys: keys})
		wrap(handler).ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("GET", "/", nil))
		if got := causeOf(t, keys, "per-key"); got != "key-limit" {
			t.Errorf("%s: the next guess has the cause %s, want key-limit", name, got)
		}
	}
}

func TestTheSlotOfAForgottenDecisionIsFreed(t *testing.T) {
	keys := handle(t, policy.Limit{Name: "export", Concurrent: 1}) // its clock stands still, so no hold expires
	d, err := keys.Decide(t.Context(), keylimit.Call{Limit: "export"}, "")
	runtime.GC()
	if err != nil || d.Quota != 1 || causeOf(t, keys, "export") != "concurrent" {
		t.Fatalf("the call took no slot: %+v, %v", d, err)
	}
	runtime.KeepAlive(d)
	for deadline := time.Now().Add(time.Minute); causeOf(t, keys, "export") != "none"; runtime.GC() {
		if time.Now().After(deadline) {
			t.Fatal("the slot is still taken")
		}
	}
}

func TestOnlyTheProgramCanEndTheWaitForAKeysOwner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := keylimittest.Limit(100)
		l.Concurrent = 100
		ended, end := context.WithCancel(t.Context())
		end()
		causes, served := map[string]int{}, 0
		for _, m := range keylimittest.Three(t, time.Millisecond) {
			m.Set(counting.NewLimits([]policy.Limit{l}, counting.Environment{Counter: m.Counter}))
			keys := keylimit.New(&m.Service, nil)
			d, _ := keys.Decide(ended, keylimit.Call{Limit: l.Name}, "")
			d.Done()
			causes[d.Cause.String()]++
			loginServers(t)["http"](ended, keys, func() int { served++; return 200 })
		}
		if causes["none"] != 1 || causes["no-owner"] != 2 || served != 3 {
			t.Errorf("calls got %v, and the owner decided %d of 3 requests", causes, served)
		}
	})
}
