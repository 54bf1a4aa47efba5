package keylimit_test

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/subak-io/subak/enforce/limit/httplimit"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
)

func statusOf(t *testing.T, cfg httplimit.Config, method, target string, header http.Header) int {
	wrap, err := httplimit.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	w, r := httptest.NewRecorder(), httptest.NewRequest(method, target, nil)
	r.Header = header
	wrap(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})).ServeHTTP(w, r)
	return w.Code
}

func TestTheMiddlewareMatchesAnOverriddenMethod(t *testing.T) {
	deletes := keylimittest.Limit(1)
	deletes.Match.Methods = []string{"DELETE"}
	cfg := httplimit.Config{Keys: handle(t, deletes)}
	for _, row := range []struct {
		method, target string
		header         http.Header
		want           int
	}{
		{"POST", "/", http.Header{"X-Http-Method-Override": {"DELETE"}}, 200},
		{"DELETE", "/", nil, 429},
		{"POST", "/", http.Header{"X-Method-Override": {"delete"}}, 429},
		{"POST", "/", http.Header{"X-Http-Method": {"DELETE"}, "Connection": {"X-Http-Method"}}, 429},
		{"GET", "/?_method=DELETE", nil, 429},
		{"DELETE", "/?_method=GET", nil, 429},
		{"POST", "/?_method=PUT", nil, 200},
		{"POST", "/", nil, 200},
	} {
		if got := statusOf(t, cfg, row.method, row.target, row.header); got != row.want {
			t.Errorf("%s %s %v: got %d, want %d", row.method, row.target, row.header, got, row.want)
		}
	}
}

func TestAMalformedRequestGetsNoRetryTimeFromItsClass(t *testing.T) {
	cfg := httplimit.Config{Keys: handle(t, keylimittest.Limit(1)), Class: classOf(t, 1)}
	for cfg.Class.Allow() {
		continue
	}
	if got := statusOf(t, cfg, "GET", "http://a..b/", nil); got != http.StatusBadRequest {
		t.Errorf("got %d, want 400", got)
	}
}
