package shadowlog

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/internal/tokenwait"
	"github.com/subak-io/subak/internal/accesslog"
)

// predict returns a prediction that ends with the given cause after a second.
func predict(why cause.Cause) *tokenwait.Prediction {
	p, request := new(tokenwait.Prediction), []enforce.Ticket{{Limiter: new(enforce.Limiter), Request: enforce.Request{Name: "acme", Cost: 7}}}
	p.Add(request, tokenwait.Source{Budget: "predicted", Class: "low"})
	p.Start(request, func() bool { return false }, func() {
		time.Sleep(time.Second)
		p.Tickets[0].Restore(why, -1)
	})
	return p
}

func TestTheLogShowsWhatEnforcementWouldHaveDoneAfterTheWait(t *testing.T) {
	for _, tc := range []struct {
		name      string
		requests  accesslog.Requests
		decision  accesslog.Decision
		predicted cause.Cause
		want      string // in the only line, or "" for no line
	}{
		{"would be refused", accesslog.Refusals, accesslog.Admitted, cause.Class, `"decision":"shadow","cause":"class","budget":"predicted","class":"low","tenant_id":"0000000000000001","tenant":"acme","cost":7`},
		{"would be admitted", accesslog.All, accesslog.Admitted, cause.None, `"decision":"admitted","budget":"own"`},
		{"would be admitted, in a log of refusals", accesslog.Refusals, accesslog.Admitted, cause.None, ""},
		{"was refused by another limit", accesslog.Refusals, accesslog.Refused, cause.Class, `"decision":"refused","budget":"own"`},
	} {
		t.Run(tc.name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "access.log")
			synctest.Test(t, func(t *testing.T) {
				log := accesslog.New(accesslog.Config{Names: true, TenantID: func(string) uint64 { return 1 }, Log: slog.New(slog.DiscardHandler)})
				commit, _, err := log.Prepare(tc.requests, path)
				if err != nil {
					t.Fatal(err)
				}
				commit()
				defer log.Close()
				entry := accesslog.Entry{Time: time.Now(), Decision: tc.decision, Budget: "own"}
				Write(log, &entry, predict(tc.predicted))
				entry = accesslog.Entry{} // the caller reuses it
				time.Sleep(2 * time.Second)
			})
			got, err := os.ReadFile(path)
			if lines := strings.Count(string(got), "\n"); err != nil || lines != min(len(tc.want), 1) || !strings.Contains(string(got), tc.want) {
				t.Errorf("got %s, %v, want %s", got, err, tc.want)
			}
		})
	}
}
