package gate_test

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/accesslog"
)

// newLenderGate returns a gate whose whole rate is lent for the next 2.5 s, and at which two requests may wait for that.
// The loans end within a check's wait, because two timers of the same instant fire in any order.
func newLenderGate(t *testing.T) *waitingGate {
	p := newWaitingGate(t, enforce.LimiterConfig{}, gate.Config{Check: gate.Check{Enabled: true}})
	p.limiter.Schedule().Set(p.now(), nil)
	p.limiter.Buckets().AwaitLoans(2)
	time.AfterFunc(2500*time.Millisecond, func() {
		p.share()
		p.limiter.Buckets().AwaitLoans(0)
	})
	return p
}

func TestProxiedRequestsWaitForTheEndOfLoansAndAFloodDoesNot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newLenderGate(t)
		p.batch(t, numbered(0, 2), http.StatusOK)
		if status, took := p.do(t.Context(), p.Gate, "batch", "/"); status != http.StatusTooManyRequests || took > 0 {
			t.Errorf("a third request got %d after %v", status, took)
		}
		p.clients.Wait()
	})
}

func TestOnlyARemoteProxyThatHoldsGetsNoDecisionDuringLoans(t *testing.T) {
	for name, tc := range map[string]struct {
		from   gate.Origin
		asks   bool // as a Lua module does
		query  string
		status int
	}{
		"remote, holds":  {gate.RemoteProxy, false, "&holds", http.StatusOK},
		"remote, passes": {gate.RemoteProxy, false, "", http.StatusTooManyRequests},
		"own":            {gate.OwnProxy, false, "&holds", http.StatusTooManyRequests},
		"remote module":  {gate.RemoteProxy, true, "&holds", http.StatusOK},
		"own module":     {gate.OwnProxy, true, "&holds", http.StatusTooManyRequests},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := newLenderGate(t)
			path := filepath.Join(t.TempDir(), "access.log")
			commit, _, err := p.log.Prepare(accesslog.All, path)
			if err != nil {
				t.Fatal(err)
			}
			commit()
			undecided := http.StatusGatewayTimeout
			if tc.asks {
				undecided = http.StatusServiceUnavailable
			}
			status := undecided
			for attempt := 0; status == undecided && attempt < 5; attempt++ {
				r, w, began := httptest.NewRequest(http.MethodGet, "/v1/check?timeout=1500ms"+tc.query, nil), httptest.NewRecorder(), time.Now()
				switch {
				case tc.asks:
					r = httptest.NewRequest(http.MethodPost, "/v1/quota/ask?timeout=1500ms"+tc.query, strings.NewReader("192.0.2.1\nGET\n/\nexample.com"))
					r.Header.Set("Content-Type", "application/octet-stream")
					p.ServeAsk(w, r, tc.from, false)
				case tc.from == gate.RemoteProxy:
					p.ServeRemoteCheck(w, r)
				default:
					p.ServeHTTP(w, r)
				}
				status = w.Code
				if time.Since(began) > time.Second {
					t.Errorf("%s: a check took %v", name, time.Since(began))
				}
			}
			p.log.Close()
			if text, _ := os.ReadFile(path); bytes.Count(text, []byte("\n")) != 1 {
				t.Errorf("%s: want one line in the log:\n%s", name, text)
			}
			counts := make([]enforce.Counts, 1)
			p.limiter.Counts(counts)
			if status != tc.status || counts[0].Offered != 1 {
				t.Errorf("%s: got %d, counted as %d requests; want %d, counted once", name, status, counts[0].Offered, tc.status)
			}
		})
	}
}
