package stats

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

func scrape(t *testing.T, c prometheus.Collector) string {
	t.Helper()
	registry := prometheus.NewRegistry()
	registry.MustRegister(c)
	w := httptest.NewRecorder()
	promhttp.HandlerFor(registry, promhttp.HandlerOpts{}).ServeHTTP(w, httptest.NewRequest("GET", "/", nil))
	if w.Code != 200 {
		t.Fatalf("the scrape failed: %s", w.Body)
	}
	return w.Body.String()
}

func wantLines(t *testing.T, got string, want ...string) {
	t.Helper()
	for _, line := range want {
		if !strings.Contains("\n"+got, "\n"+line+"\n") {
			t.Errorf("no line %s in\n%s", line, got[:min(len(got), 4000)])
		}
	}
}

func mapperFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "mapper.yaml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestPrometheusGetsTheNamesThatDashboardsUse(t *testing.T) {
	s := New()
	s.Rule([]byte("shop.path_/cart")).TotalHits.Add(7)
	s.Rule([]byte("shop.plan_free.user.verb_GET")).OverLimit.Add(2)
	s.Rule([]byte("shop.plan_free.user.verb_PUT")).OverLimit.Add(3)
	s.Detailed([]byte("shop.from_10.0.0.1:80")).NearLimit.Add(1)
	s.Detailed([]byte("shop.user_\xff\n")).ShadowMode.Add(1)
	s.DomainNotFound("no--such")
	s.ServiceError.Add(1)
	s.ConfigLoadSuccess.Add(1)
	s.RecordCall(300 * time.Microsecond)
	s.RecordCall(20 * time.Millisecond)
	c := s.Collector(nil)
	wantLines(t, scrape(t, c),
		`ratelimit_service_rate_limit_total_hits{domain="shop",key1="path_/cart"} 7`,
		`ratelimit_service_rate_limit_over_limit{domain="shop",key1="plan_free",key2="user"} 5`,
		`ratelimit_service_rate_limit_near_limit{domain="shop",key1="from_10_0_0_1_80"} 1`,
		"ratelimit_service_rate_limit_shadow_mode{domain=\"shop\",key1=\"user_\ufffd_\"} 1",
		`ratelimit_service_rate_limit_no_such_domain_not_found 1`,
		`ratelimit_service_should_rate_limit_error{err_type="service_error"} 1`,
		`ratelimit_service_config_load_success 1`,
		`ratelimit_service_total_requests{grpc_method="ShouldRateLimit"} 2`,
		`ratelimit_service_response_time_seconds_bucket{grpc_method="ShouldRateLimit",le="0.01"} 1`,
		`ratelimit_service_response_time_seconds_sum{grpc_method="ShouldRateLimit"} 0.02`)
	s.ConfigLoadSuccess.Add(1)
	wantLines(t, scrape(t, c), `ratelimit_service_config_load_success 2`)
}

func TestAMapperFileTriesGlobsBeforeExpressions(t *testing.T) {
	m, err := NewMapper(mapperFile(t, "\ufeffdefaults: {histogram_options: {buckets: [5, 50]}}\r\n"+`
mappings:
- {match: 'rate_limit\.(\w+)\..*\.total_hits', match_type: regex, name: deep, labels: {in: $1}}
- {match: ratelimit.service.rate_limit.*.*.total_hits, name: $1_hits, timer_type: histogram, labels: {rule: $2_x}}
- {match: ratelimit_server.*.*, match_metric_type: observer, name: took}
- {match: ratelimit.service.config_load_error, name: took}
- {match: ., match_type: regex, action: drop, name: dropped}
`), false)
	if err != nil {
		t.Fatal(err)
	}
	s := New()
	s.Rule([]byte("shop.a")).TotalHits.Add(1)
	s.Rule([]byte("shop.a.b")).TotalHits.Add(2)
	s.ConfigLoadError.Add(1)
	s.RecordCall(20 * time.Millisecond)
	got := scrape(t, s.Collector(m))
	wantLines(t, got, `shop_hits{rule="a_x"} 1`, `deep{in="shop"} 2`, `took_bucket{le="5"} 0`, `took_bucket{le="50"} 1`)
	if strings.Contains(got, "dropped") || strings.Contains(got, "total_requests") {
		t.Errorf("a dropped name is in\n%s", got)
	}
}

func TestABadMapperFileIsRefusedWithItsCause(t *testing.T) {
	for text, want := range map[string]string{
		`mappings: [{match: a}]`:                                "mappings[0]: want both match and name",
		`mappings: [{match: (, match_type: regex, name: a}]`:    "missing closing )",
		`mappings: [{match: a, match_type: fuzzy, name: a}]`:    "want glob or regex",
		`mappings: [{match: a, name: a, labels: {"a-b": "1"}}]`: `"a-b" cannot name a label`,
		`mappings: 3`: "[1:11]",
		"other: " + strings.Repeat("[", 50) + strings.Repeat("]", 50): "line 1: nested too deeply",
	} {
		if _, err := NewMapper(mapperFile(t, text), false); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", text, err, want)
		}
	}
}

func TestAFloodOfValuesLosesNoHitAndDisplacesNoRule(t *testing.T) {
	s := New()
	s.Detailed([]byte("shop.user_" + strings.Repeat("x", KeyMax))).TotalHits.Add(1)
	for i := range DetailedMax + 5 {
		s.Detailed(fmt.Appendf(nil, "shop.user_%d", i)).TotalHits.Add(1)
		s.DomainNotFound(fmt.Sprint("d", i))
	}
	s.Rule([]byte("shop.late")).TotalHits.Add(1)
	w := httptest.NewRecorder()
	s.ServeHTTP(w, nil)
	wantLines(t, w.Body.String(), rulePrefix+"shop._overflow.total_hits: 6", rulePrefix+"shop.late.total_hits: 1",
		fmt.Sprintf("%s_overflow.domain_not_found: %d", rulePrefix, DetailedMax+5-DomainsMax))
	if got, want := strings.Count(w.Body.String(), "\n"), DetailedMax+DomainsMax+3; got != want {
		t.Errorf("got %d counters, want %d", got, want)
	}
	known, past := []byte("shop.late"), []byte("shop.user_new")
	if n := testing.AllocsPerRun(100, func() { s.Rule(known); s.Detailed(past); s.RecordCall(0) }); n != 0 {
		t.Errorf("a call allocates %v times", n)
	}
}

func TestStatsdGetsEachHitOnceEvenAfterAnOutage(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	s := New()
	p := newPusher(s, Statsd{Address: "no port", Tags: map[string]string{"zone": "a.b"}})
	hits := &s.Detailed([]byte("shop.user_a:1|c\nb")).TotalHits
	hits.Add(3)
	if p.report() == nil {
		t.Fatal("a report went nowhere without an error")
	}
	p.to.Address = l.Addr().String()
	for range 2 {
		hits.Add(1)
		if err := p.report(); err != nil {
			t.Fatal(err)
		}
	}
	for range 101 {
		s.RecordCall(2 * time.Millisecond)
	}
	p.report()
	p.disconnect()
	conn, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	got, _ := io.ReadAll(conn)
	want := `ratelimit.service.rate_limit.shop.user_a_1_c_b.total_hits.__zone=a_b:4|c
ratelimit.service.rate_limit.shop.user_a_1_c_b.total_hits.__zone=a_b:1|c
ratelimit_server.ShouldRateLimit.total_requests.__zone=a_b:101|c
ratelimit_server.ShouldRateLimit.response_time.__zone=a_b:2|ms|@0.01
ratelimit_server.ShouldRateLimit.response_time.__zone=a_b:2|ms
`
	if string(got) != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

func TestDogStatsdGetsTagsFromNames(t *testing.T) {
	server, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	s := New()
	s.Rule([]byte("shop.cart")).OverLimit.Add(2)
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan struct{})
	defer func() { stop(); <-done }()
	go func() {
		defer close(done)
		s.Push(ctx, Statsd{Address: server.LocalAddr().String(), Every: time.Millisecond, Dog: true, Tags: map[string]string{"zone": "a"},
			Rewrites: []Rewrite{{regexp.MustCompile(`rate_limit\.(\w+)\.\w+\.(\w+)$`), "limits.$2_total", map[string]string{"domain": "$1"}}},
		}, slog.New(slog.DiscardHandler))
	}()
	server.SetReadDeadline(time.Now().Add(time.Minute))
	packet := make([]byte, packetMax)
	n, _, err := server.ReadFrom(packet)
	if got, want := string(packet[:n]), "limits.over_limit_total:2|c|#domain:shop,zone:a\n"; got != want {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}
