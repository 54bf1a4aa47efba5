package httpserver

import "net/http"

// withStack grows the stack of each HTTP/2 request's goroutine before it calls h.
//
// net/http starts a goroutine for every such request, usually with a stack of 2 or 4 KiB, and the gate
// needs 8 KiB. Go doubles a stack when it is full, and then adjusts every frame on it. That would
// happen up to twice, deep in the gate. Here it happens once, while there are few frames.
func withStack(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ProtoMajor == 2 {
			GrowStack(r.ProtoMinor)
		}
		h.ServeHTTP(w, r)
	})
}

// GrowStack has a frame that needs a stack of 8 KiB. The variable index keeps the compiler from
// removing that frame.
//
//go:noinline
func GrowStack(index int) byte {
	var frame [4 << 10]byte
	return frame[index]
}
