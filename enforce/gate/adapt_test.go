package gate_test

import (
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/subak-io/subak/enforce/cost"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/enforce/proxy"
	"github.com/subak-io/subak/internal/adapt"
	"github.com/subak-io/subak/internal/adapt/adapttest"
)

func sendOne(ctx context.Context, g *gate.Gate, body io.Reader) {
	g.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodPost, "/", body))
}

func TestOnlyResponsesAboutCapacityCountAsThrottling(t *testing.T) {
	status := func(code int) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(code) }
	}
	grpc := func(field, code string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/grpc")
			if field != "Grpc-Status" {
				w.(http.Flusher).Flush()
			}
			w.Header().Set(field, code)
		}
	}
	var hangUp context.CancelFunc
	for _, c := range []struct {
		name      string
		backend   http.HandlerFunc
		timeout   time.Duration
		throttled int64
	}{
		{"served", status(200), 0, 0},
		{"429", status(429), 0, adapt.One},
		{"529", status(529), 0, adapt.One},
		{"a bug", status(500), 0, 0},
		{"gRPC, at once", grpc("Grpc-Status", "8"), 0, adapt.One},
		{"gRPC, in the trailers", grpc(http.TrailerPrefix+"Grpc-Status", "8"), 0, adapt.One},
		{"gRPC, served", grpc(http.TrailerPrefix+"Grpc-Status", "0"), 0, 0},
		{"too late", func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }, time.Millisecond, adapt.One},
		{"the client hangs up", func(_ http.ResponseWriter, r *http.Request) { hangUp(); <-r.Context().Done() }, 0, 0},
	} {
		w := newFixture(t, 0, 10)
		controller := adapttest.Adapt(w.lim.Origin())
		ctx, cancel := context.WithCancel(t.Context())
		hangUp = cancel
		sendOne(ctx, w.gate(gate.Config{Backends: to(serve(t, c.backend)), ResponseTimeout: c.timeout}), nil)
		cancel()
		if controller().Throttled != c.throttled {
			t.Errorf("%s: want %d ppm throttled", c.name, c.throttled)
		}
	}
}

type slowUpload struct {
	io.Reader
	w *fixture
}

func (s slowUpload) Read(p []byte) (int, error) {
	n, err := s.Reader.Read(p)
	s.w.now.Add(int64(n) * int64(time.Second))
	return n, err
}

func TestASlowUploadIsNoLatencyOfTheOrigin(t *testing.T) {
	w := newFixture(t, 0, 10)
	controller := adapttest.Adapt(w.lim.Origin())
	g := w.gate(gate.Config{Backends: to(serve(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		w.now.Add(int64(300 * time.Millisecond))
	})))})
	for range 10 {
		sendOne(t.Context(), g, slowUpload{strings.NewReader("body"), w})
	}
	if got := controller().Latency; !adapttest.Near(got, 300*time.Millisecond) {
		t.Errorf("latency %v", got)
	}
}

func TestABudgetInTokensReceivesTheActualCost(t *testing.T) {
	for _, contentType := range []string{"application/json", "text/event-stream"} {
		used := 42
		m := newMetered(t, tokenCharge(cost.Tokens), func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", contentType)
			usage := fmt.Sprintf(`{"usage":{"total_tokens":%d}}`, used)
			used += 160
			if contentType != "application/json" {
				usage = "data: " + usage + "\n\ndata: [DONE]\n\n"
			}
			io.WriteString(w, usage)
		})
		origin := m.tokens.lim.Origin()
		adapttest.Adapt(origin)
		for _, want := range []int64{42, 42 + 160/16} {
			sendOne(t.Context(), m.gate, strings.NewReader(`{"model":"m","messages":[]}`))
			if origin.UsualCost() != want {
				t.Errorf("%s: the usual cost is %d, want %d", contentType, origin.UsualCost(), want)
			}
		}
	}
}

func TestAThrottledCallUsesUpALoweredRateAlthoughItIsRefunded(t *testing.T) {
	left := func(lowered bool) int64 {
		m := newMetered(t, tokenCharge(cost.Tokens), func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(429) })
		adapttest.Adapt(m.tokens.lim.Origin())
		m.tokens.lim.Origin().Enforce(lowered, 0)
		sendOne(t.Context(), m.gate, strings.NewReader(`{"model":"m","messages":[]}`))
		return m.tokens.tokensLeft()
	}
	if got := left(false) - left(true); got != 100 {
		t.Errorf("it has used up %d tokens, want its estimate of 100", got)
	}
}

func TestABackendsRefusalCountsForItsOwnBudgetOnly(t *testing.T) {
	w, own := newFixture(t, 0, 10), []*fixture{newFixture(t, 0, 10), newFixture(t, 0, 10)}
	controllers := []func() adapt.State{adapttest.Adapt(w.lim.Origin())}
	var backends []gate.Backend
	for i, status := range []int{429, 200} {
		name := fmt.Sprint("own", i)
		own[i].limits[0].Name = name
		w.limits, controllers = append(w.limits, own[i].limits...), append(controllers, adapttest.Adapt(own[i].lim.Origin()))
		b := to(serve(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) })))[0]
		b.Budgets = &gate.BackendBudgets{Target: gate.Target{Budget: name, Class: "low"}}
		backends = append(backends, b)
	}
	g := w.gate(gate.Config{Backends: backends})
	for range 2 {
		sendOne(t.Context(), g, nil)
	}
	for i, want := range []int64{0, adapt.One, 0} {
		if got := controllers[i]().Throttled; got != want {
			t.Errorf("budget %d: %d ppm throttled, want %d", i, got, want)
		}
	}
}

func TestABudgetWithoutAdaptCountsWhatItsOriginThrottles(t *testing.T) {
	w := newFixture(t, 0, 10)
	g := w.gate(gate.Config{Backends: to(serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ContentLength == 0 {
			w.WriteHeader(429)
		}
	})))})
	w.lim.Origin().Alarm(0)
	for range 5 {
		sendOne(t.Context(), g, nil)
		sendOne(t.Context(), g, strings.NewReader("served"))
	}
	if got, _ := w.lim.Origin().Alarm(int64(10 * time.Second)); got != adapt.One/2 {
		t.Errorf("%d ppm throttled", got)
	}
}

func TestAProbeCountsOnlyWhileRequestsPassUnseen(t *testing.T) {
	for admitted, want := range []int64{0, adapt.One} {
		w := newFixture(t, 0, 10)
		controller := adapttest.Adapt(w.lim.Origin())
		w.lim.Decide(w.now.Load(), 1, int64(admitted))
		w.lim.Origin().Tally(1)
		ctx, stop := context.WithCancel(t.Context())
		probes := make(chan struct{}, 1)
		g := w.gate(gate.Config{Backends: to(serve(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			select {
			case probes <- struct{}{}:
			default: // the first probe has been counted by now
				stop()
			}
			w.WriteHeader(http.StatusServiceUnavailable)
		})))})
		g.Watch(ctx, proxy.Probe{Path: "/healthz", Always: true, Interval: time.Millisecond})
		if got := controller().Throttled; got != want {
			t.Errorf("with %d admitted: %d ppm throttled, want %d", admitted, got, want)
		}
	}
}

func TestAnAbandonedRequestCountsAsATimeoutOnlyAfterALongWait(t *testing.T) {
	for patience, lowered := range map[time.Duration]bool{200 * time.Millisecond: false, 2 * time.Second: true} {
		w := newFixture(t, 0, 100)
		second, hangUps := adapttest.Follow(w.lim.Origin(), 20), make(chan context.CancelFunc, 1)
		g := w.gate(gate.Config{Backends: to(origin(t, func(_ http.ResponseWriter, r *http.Request) {
			select {
			case hangUp := <-hangUps:
				hangUp()
				<-r.Context().Done()
			default:
			}
		}))})
		var state adapt.State
		for _, stalled := range []bool{false, true} {
			for range 40 {
				ctx, cancel := context.WithCancel(t.Context())
				if stalled {
					hangUps <- func() { w.now.Add(int64(patience)); cancel() }
				}
				g.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodGet, "/", nil))
				cancel()
			}
			for range 3 {
				state = second()
			}
		}
		if (state.Factor < adapt.One) != lowered {
			t.Errorf("clients leave after %v: %+v", patience, state)
		}
	}
}

func TestTheProxyPausesHoweverTheBackendAsksForIt(t *testing.T) {
	for _, refusal := range adapttest.Refusals() {
		w := newFixture(t, 0, 10)
		judge := adapttest.Adapt(w.lim.Origin())
		g := w.gate(gate.Config{Backends: to(serve(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			maps.Copy(w.Header(), refusal.Header)
			w.WriteHeader(refusal.Status)
			io.WriteString(w, refusal.Body)
		})))})
		for range adapttest.RefusalsForAPause {
			got := httptest.NewRecorder()
			g.ServeHTTP(got, httptest.NewRequest(http.MethodPost, "/", nil))
			if got.Code != refusal.Status || got.Body.String() != refusal.Body {
				t.Errorf("%s: the client gets %d and %q", refusal.Name, got.Code, got.Body)
			}
		}
		refusal.Check(t, judge())
	}
}

func TestAGatewayPausesForTheDelayInAnErrorsBody(t *testing.T) {
	all := adapttest.Refusals()
	gemini := all[slices.IndexFunc(all, func(r adapttest.Refusal) bool { return r.Name == "Gemini" })]
	m := newMetered(t, tokenCharge(cost.Tokens), func(w http.ResponseWriter, _ *http.Request) {
		maps.Copy(w.Header(), gemini.Header)
		w.WriteHeader(gemini.Status)
		io.WriteString(w, gemini.Body)
	})
	judge := adapttest.Adapt(m.tokens.lim.Origin())
	for range adapttest.RefusalsForAPause {
		sendOne(t.Context(), m.gate, strings.NewReader(`{"model":"m","messages":[]}`))
	}
	gemini.Check(t, judge())
}

func TestTheProxyPausesForTheDelayOfAGRPCError(t *testing.T) {
	refusal, _ := status.New(codes.ResourceExhausted, "").WithDetails(&errdetails.RetryInfo{RetryDelay: durationpb.New(time.Minute)})
	details, _ := proto.Marshal(refusal.Proto())
	for _, c := range []struct {
		field, value string
		want         adapttest.Effect
	}{
		{"Grpc-Status-Details-Bin", base64.RawStdEncoding.EncodeToString(details), adapttest.Pauses},
		{"Grpc-Status-Details-Bin", "!", adapttest.Throttles},
		{"Grpc-Retry-Pushback-Ms", "30000", adapttest.Pauses},
		{"Grpc-Retry-Pushback-Ms", "-1", adapttest.Throttles},
	} {
		for _, prefix := range []string{"", http.TrailerPrefix} {
			w := newFixture(t, 0, 10)
			judge := adapttest.Adapt(w.lim.Origin())
			g := w.gate(gate.Config{Backends: to(serve(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Content-Type", "application/grpc")
				if prefix != "" {
					w.(http.Flusher).Flush()
				}
				w.Header().Set(prefix+"Grpc-Status", "8")
				w.Header().Set(prefix+c.field, c.value)
			})))})
			for range adapttest.RefusalsForAPause {
				sendOne(t.Context(), g, nil)
			}
			adapttest.Refusal{Name: prefix + c.field + ": " + c.value, Want: c.want}.Check(t, judge())
		}
	}
}
