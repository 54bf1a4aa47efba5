//go:build !race

package gate_test

import (
	"bufio"
	"net/http"
	"testing"

	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/enforce/httpserver"
	"github.com/subak-io/subak/internal/base/fastpath"
)

// The race detector makes a sync.Pool drop items.
func TestASmallForwardedRequestAllocatesLittle(t *testing.T) {
	body := []byte("ok\n")
	back, _ := serveWith(t, gate.Config{}, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Write(body)
		httpserver.Release(w)
	}))
	c, r := raw(t, serve(t, newFixture(t, 1e6, 1e6).gate(gate.Config{Backends: to(back)})), "")
	request := []byte("GET /a HTTP/1.1\r\nHost: x\r\n\r\n")
	got := testing.AllocsPerRun(200, func() {
		c.Write(request)
		if err := skipThrough(r, body); err != nil {
			t.Fatal(err)
		}
	})
	if fastpath.Enabled() && got > 9 {
		t.Errorf("%v allocations, want at most 9", got)
	}
}

// skipThrough reads up to and including a line, without allocating.
func skipThrough(r *bufio.Reader, last []byte) error {
	for {
		if line, err := r.ReadSlice('\n'); err != nil || string(line) == string(last) {
			return err
		}
	}
}
