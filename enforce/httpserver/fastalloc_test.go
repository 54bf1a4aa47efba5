//go:build !race

package httpserver

import (
	"net/http"
	"slices"
	"testing"
)

// The race detector makes a sync.Pool drop items.
func TestARepeatedRequestThatIsReleasedAllocatesNothing(t *testing.T) {
	const requests = 1000
	kind, body := []string{"text/plain"}, []byte("no")
	pair := newServerPair(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header()["Content-Type"] = kind
		w.Write(body)
		Release(w)
	})
	pieces := slices.Repeat([][]byte{[]byte("POST /a?b HTTP/1.1\r\nhost: a\r\nx-key: abc\r\nContent-Length: 2\r\n\r\n{}")}, requests)
	if n := testing.AllocsPerRun(3, func() { pair.fast.ask(pieces) }); n > requests/10 {
		t.Errorf("%v allocations for a connection with %d requests", n, requests)
	}
}

func TestARepeatedRefusalAllocatesNothing(t *testing.T) {
	const requests = 1000
	pair := newServerPair(t, refuseAsAsked)
	pieces := slices.Repeat([][]byte{[]byte("GET /?0000000 HTTP/1.1\r\nHost: a\r\n\r\n")}, requests)
	if n := testing.AllocsPerRun(3, func() { pair.fast.ask(pieces) }); n > requests/10 {
		t.Errorf("%v allocations for %d refusals", n, requests)
	}
}
