//go:build slow

package gate_test

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/subak-io/subak/enforce/gate"
)

func TestAVisitorsConnectionIsClosedInsteadOfPaused(t *testing.T) {
	for _, h2 := range []bool{false, true} {
		for name, host := range map[string]string{"served before the flood": "site", "served for another host": "flooded"} {
			t.Run(fmt.Sprint(name, ", HTTP2 ", h2), func(t *testing.T) {
				withSite(t, gate.Config{Limits: gate.Limits{Refusals: 1}}, func(s *site) {
					c := s.connect("192.0.2.2", "", h2)
					if host == "site" {
						s.timeFor(c, 1, "/limited", 200)
						time.Sleep(time.Second)
					}
					s.floodLimit()
					if host != "site" {
						s.timeFor(c, 1, "/busy", http.StatusTooManyRequests) // the backend's own status
					}
					refused := s.refusalsUntilClosed(c, host, 30)
					if took := s.timeFor(c, 1, "/busy", http.StatusTooManyRequests); refused != 30 || took > 0 {
						t.Fatalf("after %d refusals, the next page took %v", refused, took)
					}
					if refused += s.refusalsUntilClosed(c, host, 200); refused < 100 || refused > 105 {
						t.Errorf("the connection ended after %d refusals, want about 100", refused)
					}
				})
			})
		}
	}
}
