//go:build slow

package gate_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/subak-io/subak/enforce/gate"
)

func TestAFloodOfManyConnectionsGetsSmallBurstsAndAVisitorKeepsTheLargeOne(t *testing.T) {
	withSite(t, gate.Config{Limits: gate.Limits{Refusals: 1}}, func(s *site) {
		var conns []*http.ClientConn
		for range 50 {
			conns = append(conns, s.connect("192.0.2.1", "", false))
		}
		// Twelve bursts of 100 are spare by then. With one for each connection, there would be 5,000 refusals.
		if _, refused, _ := s.flood(conns, 1, "/denied", 2*time.Second); refused > 12*100+50*13 {
			t.Errorf("the flood got %d refusals", refused)
		}
		visitor := s.connect("192.0.2.1", "", true)
		s.timeFor(s.connect("192.0.2.2", "", true), 11, "/denied", 403) // takes the last spare burst, if there is one
		if took := s.timeFor(visitor, 2, "/denied", 403) + s.timeFor(visitor, 1, "/limited", 200) + s.timeFor(visitor, 80, "/denied", 403); took != 0 {
			t.Errorf("a challenge, a document and a refused page took %v", took)
		}
	})
}

func TestAnAdmissionEarnsNoLargeBurstFromAFloodedLimit(t *testing.T) {
	withSite(t, gate.Config{Limits: gate.Limits{Refusals: 1}}, func(s *site) {
		var conns []*http.ClientConn
		for range 80 {
			conns = append(conns, s.connect("192.0.2.1", "", false))
		}
		// The first request of each connection is admitted. With large bursts, there would be 8,000 refusals.
		if _, refused, _ := s.flood(conns, 1, "/limited", 2*time.Second); refused > 2500 {
			t.Errorf("the flood got %d refusals", refused)
		}
		visitor := s.connect("192.0.2.2", "", true)
		if took := s.timeFor(visitor, 1, "/busy", http.StatusTooManyRequests) + s.timeFor(visitor, 80, "/denied", 403); took != 0 {
			t.Errorf("a page that another rule refuses took %v", took)
		}
	})
}

// Resuming every connection before the bucket is full would refuse 10 x 10 x 4 requests a second.
func TestManyStreamsUseTheLimitAndStayNearTheirRateOfRefusals(t *testing.T) {
	withSite(t, gate.Config{Limits: gate.Limits{Refusals: 2}}, func(s *site) {
		var conns []*http.ClientConn
		for range 10 {
			conns = append(conns, s.connect("192.0.2.1", "", true))
		}
		admitted, refused, failed := s.flood(conns, 10, "/limited", 10*time.Second)
		if bursts := int64(10 * 110); admitted < 1050 || refused > bursts+10*(10*2+4*10) || failed > 0 {
			t.Errorf("in 10 s, %d were admitted at 100/s with 100 stored, %d were refused, and %d failed", admitted, refused, failed)
		}
	})
}
