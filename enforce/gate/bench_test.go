package gate_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/subak-io/subak/enforce/cost"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/base/matchspec"
)

// stub is a transport that responds without a network.
type stub struct{}

func (stub) RoundTrip(*http.Request) (*http.Response, error) {
	return &http.Response{
		StatusCode: 200, Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1,
		Header: http.Header{}, Body: io.NopCloser(strings.NewReader("")), ContentLength: 0,
	}, nil
}

// discard is a ResponseWriter that keeps nothing.
type discard struct{ header http.Header }

func (d *discard) Header() http.Header         { return d.header }
func (d *discard) Write(b []byte) (int, error) { return len(b), nil }
func (d *discard) WriteHeader(int)             {}

// BenchmarkGate measures the entire handler without a network. "check" shows the cost of
// classification and decision, "proxy" mostly that of the outgoing request, and "refused" the cost
// per request of a flood.
func BenchmarkGate(b *testing.B) {
	for _, tc := range []struct {
		name  string
		quiet bool
		path  string
		low   int64
	}{
		{"proxy", false, "/api/x?y=1", 1e9},
		{"proxy-quiet", true, "/api/x?y=1", 1e9},
		{"proxy-two", false, "/two", 1e9},
		{"proxy-measured", false, "/measured", 1e9},
		{"check", false, "/v1/check", 1e9},
		{"check-quiet", true, "/v1/check", 1e9},
		{"refused", false, "/api/x?y=1", 0},
	} {
		b.Run(tc.name, func(b *testing.B) {
			w := newFixture(b, 1e9, tc.low)
			deps, low := w.deps(), gate.Target{Budget: "origin", Class: "low"}
			deps.Transport = stub{}
			g, err := gate.New(gate.Config{
				Backends: to(mustURL("http://backend")), Check: gate.Check{Enabled: true, AdmittedFields: !tc.quiet}, QuietAdmitted: tc.quiet,
				Default: low,
				Rules: []gate.Rule{
					{Match: matchspec.Match{Methods: []string{"POST"}, Path: "/api/*"}, Target: gate.Target{Budget: "origin", Class: "high"}},
					{Match: matchspec.Match{Host: "*.example.com", Headers: map[string]string{"X-Verified": "1"}}, Target: gate.Target{Budget: "origin", Class: "high"}},
					{Match: matchspec.Match{Networks: prefixes("10.0.0.0/8")}, Target: gate.Target{Budget: "origin", Class: "high"}},
					{Match: matchspec.Match{Path: "/two"}, Target: low, Charges: []gate.Charge{{Budget: "origin", Class: "high"}}},
					{Match: matchspec.Match{Path: "/measured"}, Target: low, Charges: []gate.Charge{{Budget: "origin", Class: "high", Rule: cost.Rule{Measure: cost.Bytes, Max: 100}}}},
				},
			}, deps)
			if err != nil {
				b.Fatal(err)
			}
			r := httptest.NewRequest("GET", tc.path, nil)
			rw := &discard{http.Header{}}
			b.ReportAllocs()
			for b.Loop() {
				clear(rw.header)
				g.ServeHTTP(rw, r)
			}
		})
	}
}
