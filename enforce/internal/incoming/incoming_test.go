package incoming_test

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/subak-io/subak/enforce/internal/incoming"
	"github.com/subak-io/subak/enforce/proxy"
)

// Several steps of a request may need its body, and each asks for it.
func TestABodyIsReadOnceAndTheOutcomeLasts(t *testing.T) {
	p := proxy.New(proxy.Deps{}).Renew(proxy.Config{}, slog.New(slog.DiscardHandler))
	defer p.Close()
	for name, c := range map[string]struct {
		body     string
		length   int64
		ok, read bool
	}{
		"no body":   {"", 0, true, false},
		"a body":    {"hello", 5, true, true},
		"too large": {"hello", proxy.BodyMax + 1, false, true},
	} {
		var in incoming.Request
		r := httptest.NewRequest(http.MethodPost, "/", strings.NewReader(c.body))
		r.ContentLength = c.length
		for range 2 {
			if ok := in.BufferBody(p, httptest.NewRecorder(), r); ok != c.ok || in.BodyRead != c.read || ok && string(in.Body.Bytes()) != c.body {
				t.Errorf("%s: got %t and %+v", name, ok, in)
			}
		}
		in.Body.Free()
	}
	if got := p.Count(proxy.BadBody); got != 1 {
		t.Errorf("the large body was refused %d times", got)
	}
}
