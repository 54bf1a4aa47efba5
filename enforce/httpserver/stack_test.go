//go:build !race

package httpserver

import (
	"net/http"
	"testing"
	"unsafe"
)

//go:noinline
func useStack(frames int) byte {
	var frame [256]byte
	if frames > 0 {
		frame[frames] = useStack(frames - 1)
	}
	return frame[frames/2]
}

// A stack that grows is copied, which changes the addresses of its variables. The garbage collector
// may also move it at any time, so the test counts.
func TestTheStackOfAnHTTP2HandlerNeedNotGrow(t *testing.T) {
	const requests = 100
	moved, moves := make(chan bool), 0
	h := withStack(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		var local byte
		before := uintptr(unsafe.Pointer(&local))
		local = useStack(16) // about as much as a refusal needs
		moved <- uintptr(unsafe.Pointer(&local)) != before
	}))
	for range requests {
		go h.ServeHTTP(nil, &http.Request{ProtoMajor: 2})
		if <-moved {
			moves++
		}
	}
	if moves > requests/2 {
		t.Errorf("the stack moved in %d of %d requests", moves, requests)
	}
}
