package gate_test

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/cost"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/accesslog"
	"github.com/subak-io/subak/internal/queue"
	"github.com/subak-io/subak/internal/sharedbucket"
)

// logRefusals sets the log to refusals, and returns a function that closes it and returns its lines.
func logRefusals(t *testing.T, log *accesslog.Log) (read func() string) {
	path := filepath.Join(t.TempDir(), "access.log")
	commit, _, err := log.Prepare(accesslog.Refusals, path)
	if err != nil {
		t.Fatal(err)
	}
	commit()
	return func() string {
		log.Close()
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
}

// shadowTrial is a way in which four batches of 25 requests reach a share of 10/s.
type shadowTrial struct {
	cfg    gate.Config
	path   string
	period bool // the bucket holds a minute
}

// trialReport is what an operator can read after a trial.
type trialReport struct {
	decisions, refusals float64
	loggedRefusals      int
	admittedUnits       int64
}

func (c shadowTrial) run(t *testing.T, shadow bool) (report trialReport) {
	synctest.Test(t, func(t *testing.T) {
		p := newWaitingGate(t, enforce.LimiterConfig{Shadow: shadow}, c.cfg)
		if c.period {
			p.join(0)
		} else {
			p.limiter.Savings().AllowWaiting(0, sharedbucket.WaitLimit{All: 15})
		}
		log := accesslog.New(accesslog.Config{TenantID: func(string) uint64 { return 1 }})
		readLog := logRefusals(t, log)
		g, err := gate.New(p.cfg, gate.Deps{Limits: p.budgets(), Now: p.now, Transport: p, Access: log})
		if err != nil {
			t.Fatal(err)
		}
		defer g.Close()
		for range 4 {
			for range 25 {
				time.Sleep(time.Millisecond)
				p.clients.Go(func() {
					began := time.Now()
					if status := c.send(g); shadow && (status != http.StatusOK || time.Since(began) > 0) {
						t.Errorf("in shadow mode, a request gets %d after %v", status, time.Since(began))
					}
				})
			}
			time.Sleep(2030 * time.Millisecond)
		}
		counts := make([]enforce.Counts, 1)
		p.limiter.Counts(counts)
		report = trialReport{
			decisions: metric(t, collector(g), "budget_gate_decisions_total"), refusals: metric(t, collector(g), "budget_gate_refusals_total"),
			loggedRefusals: strings.Count(readLog(), `"cause"`), admittedUnits: counts[0].Admitted,
		}
	})
	return report
}

func (c shadowTrial) send(g *gate.Gate) (status int) {
	r, w := httptest.NewRequest(http.MethodPost, c.path, strings.NewReader("192.0.2.1\nGET\n/\na.example")), httptest.NewRecorder()
	r.Header.Set("Content-Type", "application/octet-stream")
	if r.URL.Path == "/v1/quota/ask" {
		g.ServeAsk(w, r, gate.OwnProxy, false)
	} else {
		g.ServeHTTP(w, r)
	}
	return w.Code
}

func TestShadowModeReportsWhatEnforcementDoes(t *testing.T) {
	measured := []gate.Charge{{Budget: "origin", Class: "all", Rule: cost.Rule{Cost: 2, Max: 10, Measure: cost.Bytes}}}
	for name, c := range map[string]shadowTrial{
		"the proxy":          {path: "/"},
		"without a wait":     {path: "/", cfg: gate.Config{Wait: -1}},
		"with a wait":        {path: "/", cfg: gate.Config{Wait: 1500 * time.Millisecond}},
		"a limit per minute": {path: "/", period: true},
		"a measured cost":    {path: "/", cfg: gate.Config{Charges: measured}},
		"a check":            {path: "/v1/check?timeout=1500ms", cfg: gate.Config{Check: gate.Check{Enabled: true}}},
		"a proxy that asks":  {path: "/v1/quota/ask?timeout=1500ms"},
	} {
		t.Run(name, func(t *testing.T) {
			if got, want := c.run(t, true), c.run(t, false); got != want || want.refusals == 0 || want.decisions != 100 {
				t.Errorf("shadow mode reports %+v, and enforcement %+v", got, want)
			}
		})
	}
}

func TestShadowModeBoundsTheTicketsThatWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newWaitingGate(t, enforce.LimiterConfig{Shadow: true}, gate.Config{Wait: time.Hour})
		const sent = queue.MaxWaiters + 100
		for range sent {
			p.do(t.Context(), p.Gate, "a", "/")
		}
		synctest.Wait()
		undecided := func() float64 { return sent - metric(t, collector(p.Gate), "budget_gate_decisions_total") }
		if got := undecided(); got != queue.MaxWaiters {
			t.Errorf("%v tickets wait, want %d", got, queue.MaxWaiters)
		}
		time.Sleep(time.Hour)
		if got := undecided(); got != 0 {
			t.Errorf("%v tickets were never counted", got)
		}
	})
}
