package httpserver_test

import (
	"bufio"
	"bytes"
	"io"
	"math"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/enforce/httpserver"
	"github.com/subak-io/subak/enforce/internal/match"
	"github.com/subak-io/subak/internal/base/matchspec"
)

// wire is a transport that records each request as a backend would receive it, and responds with
// 200.
type wire struct {
	sent bytes.Buffer
}

func (b *wire) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := r.Write(&b.sent); err != nil {
		return nil, err
	}
	return &http.Response{StatusCode: 200, Header: http.Header{}, Body: http.NoBody}, nil
}

// FuzzRequestHead sends arbitrary bytes along the path from the connection to the backend. One of
// three outcomes must hold: the connection is closed, the request is refused, or the backend reads
// exactly one request, which the rules map to the same classes that were charged.
func FuzzRequestHead(f *testing.F) {
	for _, s := range []string{
		"GET / HTTP/1.1\r\nHost: a\r\n\r\n",
		"GET //admin/../x;y/%2e%2e/%2fz?q=/../# HTTP/1.1\r\nHost: A.example.:080\r\n\r\n",
		"POST http://u@h/%61dmin HTTP/1.1\r\nHost: b\r\nContent-Length: 3\r\n\r\nabc",
		"PUT /x%5cadmin HTTP/1.1\r\nHost: [::1]:80\r\nTransfer-Encoding: chunked\r\nTrailer: X\r\n\r\n1;e\r\na\r\n0\r\nX: y\r\n\r\n",
		"GET /admin%2fx HTTP/1.0\r\nConnection: X-Plan, upgrade\r\nX-Plan: gold\r\nX_Plan: gold\r\nUpgrade: websocket\r\n\r\n",
		"OPTIONS * HTTP/1.1\r\nHost: secret.example\r\nX-Forwarded-For: 1.2.3.4\r\nTE: trailers\r\nExpect: 100-continue\r\n\r\n",
	} {
		f.Add([]byte(s))
	}
	lim := enforce.NewLimiter(enforce.LimiterConfig{Classes: 2}, 0)
	rate := 1_000_000 * allocator.Unit
	lim.Schedule().Set(0, []bucket.Step{{Until: math.MaxInt64, Total: 2 * rate, Classes: []allocator.Rate{rate, rate}}})
	back := &wire{}
	now := int64(1e9)
	high := gate.Target{Budget: "b", Class: "high"}
	var rules []gate.Rule
	var compiled []match.Rule
	for _, m := range []matchspec.Match{{Path: "/admin*"}, {Host: "secret.example"}, {Headers: map[string]string{"X-Plan": "gold"}}} {
		rules = append(rules, gate.Rule{Match: m, Target: high})
		compiled = append(compiled, match.Compile(match.Pattern{Path: m.Path, Host: m.Host, Headers: m.Headers}))
	}
	matcher := match.NewRules(compiled)
	g, err := gate.New(gate.Config{
		Name: "fuzz", Default: gate.Target{Budget: "b", Class: "low"}, RetryBy: gate.RetryOff,
		Backends: []gate.Backend{{URL: mustParse("http://backend.example/base/")}},
		Rules:    rules,
	}, gate.Deps{
		Limits: gate.Budgets{{Name: "b", Classes: []string{"high", "low"}, Limiter: lim}},
		Now:    func() int64 { now += 1e9; return now }, Transport: back,
	})
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		passed, http1 := httpserver.FirstRequest(data)
		r, err := http.ReadRequest(bufio.NewReader(bytes.NewReader(passed)))
		if err != nil || !http1 {
			return
		}
		r.RemoteAddr = "192.0.2.1:1234"
		back.sent.Reset()
		before := admitted(lim)
		rec := httptest.NewRecorder()
		g.ServeHTTP(rec, r)
		charged := admitted(lim)
		charged[0], charged[1] = charged[0]-before[0], charged[1]-before[1]
		if rec.Code != 200 {
			return
		}
		in := bufio.NewReader(&back.sent)
		seen, err := http.ReadRequest(in)
		if err != nil {
			t.Fatalf("the backend cannot read %q: %v", back.sent.String(), err)
		}
		if _, err := io.Copy(io.Discard, seen.Body); err != nil {
			t.Fatalf("the backend cannot read the body: %v", err)
		}
		if n := in.Buffered() + back.sent.Len(); n != 0 {
			t.Fatalf("%d bytes after the request", n)
		}
		path, under := strings.CutPrefix(seen.RequestURI, "/base")
		if !under {
			t.Fatalf("the backend sees %q", seen.RequestURI)
		}
		seen.RequestURI, seen.RemoteAddr = path, r.RemoteAddr
		if r.Host == "" {
			seen.Host = ""
		}
		var again match.Request
		again.Read(seen, &match.Trust{})
		found, unmatched := matcher.Match(&again, nil)
		want := [2]int64{int64(min(len(found), 1)), 0}
		if unmatched {
			want[1] = 1
		}
		if again.Problem != "" || charged != want {
			t.Fatalf("%q costs %v (%s), charged was %v", seen.RequestURI, want, again.Problem, charged)
		}
	})
}

func admitted(l *enforce.Limiter) [2]int64 {
	c := make([]enforce.Counts, 2)
	l.Counts(c)
	return [2]int64{c[0].Admitted, c[1].Admitted}
}

func mustParse(s string) *url.URL {
	u, err := url.Parse(s)
	if err != nil {
		panic(err)
	}
	return u
}
