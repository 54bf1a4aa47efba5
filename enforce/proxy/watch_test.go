package proxy

import (
	"net/http"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/adapt"
)

func TestAGRPCStatusCountsOnlyInAResponseWithStatus200(t *testing.T) {
	for _, c := range []struct {
		status int
		code   string
		want   bool
	}{{200, "", false}, {200, "0", false}, {200, "8", true}, {429, "", true}, {429, "0", true}, {404, "8", false}} {
		res := &http.Response{StatusCode: c.status, Header: http.Header{}}
		if c.code != "" {
			res.Header.Set("Grpc-Status", c.code)
		}
		if got := Throttles(res); got != c.want {
			t.Errorf("%+v: got %t", c, got)
		}
	}
}

func TestOnlyAThrottlingTrailerStatesADelay(t *testing.T) {
	for code, want := range map[string]time.Duration{"8": 3 * time.Second, "0": 0} {
		var out adapt.Outcome
		ReadGRPCStatus(&out, http.Header{"Grpc-Status": {code}, "Retry-After": {"3"}})
		if out.Signals.RetryAfter != want {
			t.Errorf("status %s: got %v", code, out.Signals.RetryAfter)
		}
	}
}
