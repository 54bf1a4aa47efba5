package httpserver

import (
	"encoding/hex"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"

	"pgregory.net/rapid"
)

// steps are the things that a handler may do to its response.
var steps = func() (all []func(http.ResponseWriter) error) {
	do := func(f func(http.ResponseWriter)) {
		all = append(all, func(w http.ResponseWriter) error { f(w); return nil })
	}
	for _, size := range []int{0, 1, 5, bodyBuffer - 1, bodyBuffer, bodyBuffer + 1, wireBuffer, 9000} {
		body := []byte(strings.Repeat("<p>ab", size)[:size])
		all = append(all, func(w http.ResponseWriter) error { _, err := w.Write(body); return err })
	}
	all = append(all, func(w http.ResponseWriter) error { return http.NewResponseController(w).Flush() })
	for _, status := range []int{0, 100, 101, 103, 200, 204, 304, 429, 799} {
		do(func(w http.ResponseWriter) { w.WriteHeader(status) })
	}
	for _, f := range [][]string{
		{"Content-Length"}, {"Content-Length", "0"}, {"Content-Length", "5"}, {"Content-Length", "9000"}, {"Content-Length", "-1"},
		{"Content-Type"}, {"Content-Type", "a/b"}, {"Content-Encoding", "gzip"}, {"Date"}, {"Date", "today"},
		{"Connection", "close"}, {"Connection", "keep-alive"}, {"Connection", "a, Close"},
		{"Trailer", "x-a, , Content-Length", "X-B"}, {"Trailer:X-B", "b"}, {"X-A", " a\r\nb\n", ""}, {"X-B", "\r"}, {"x-a", "lower"},
		{"Bad Name", "a"}, {"X-Long", strings.Repeat("x", 5000)},
	} {
		do(func(w http.ResponseWriter) { w.Header()[f[0]] = f[1:] })
	}
	do(func(w http.ResponseWriter) { clear(w.Header()) })
	do(func(http.ResponseWriter) { panic(http.ErrAbortHandler) })
	return all
}()

// responseComparer returns a function that checks that a handler that takes the given steps sends
// the same bytes and gets the same errors on both paths. A second request shows whether the
// connection stays open, and that nothing of the first response remains.
func responseComparer(t testing.TB) func(t rapid.TB, program []byte) {
	var mu sync.Mutex
	var errs strings.Builder
	pair := newServerPair(t, func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		program, _ := hex.DecodeString(r.URL.RawQuery)
		for _, b := range program {
			fmt.Fprint(&errs, steps[int(b)%len(steps)](w))
		}
		if r.URL.RawQuery == "" {
			io.WriteString(w, "next")
		}
	})
	ask := func(l *scripts, request string) string {
		text := l.ask([][]byte{[]byte(request + heads[0])})
		mu.Lock()
		defer mu.Unlock()
		defer errs.Reset()
		return normalizeResponses(text) + errs.String()
	}
	return func(t rapid.TB, program []byte) {
		for _, kind := range [][3]string{{"GET", "1.1", "keep-alive"}, {"HEAD", "1.1", "keep-alive"}, {"GET", "1.1", "close"}, {"GET", "1.0", "close"}} {
			request := fmt.Sprintf("%s /?%.16x HTTP/%s\r\nHost: a\r\nConnection: %s\r\n\r\n", kind[0], program, kind[1], kind[2])
			if got, want := ask(pair.fast, request), ask(pair.plain, request); got != want {
				t.Fatalf("%q: got %d bytes\n%.500q\nwant %d\n%.500q", request, len(got), got, len(want), want)
			}
		}
	}
}

func TestTheFastPathWritesWhatNetHTTPWrites(t *testing.T) {
	compare := responseComparer(t)
	for a := range byte(len(steps)) {
		compare(t, []byte{a})
		for _, b := range []byte{2, 7, 8, 14, 15} { // a small and a large write, a flush, 204 and 304
			compare(t, []byte{a, b})
			compare(t, []byte{b, a})
		}
	}
	rapid.Check(t, func(t *rapid.T) { compare(t, rapid.SliceOfN(rapid.Byte(), 3, 10).Draw(t, "program")) })
}

func FuzzFastResponse(f *testing.F) {
	for b := range byte(len(steps)) {
		f.Add([]byte{b, 2, 8, b + 1, b + 2, 7})
	}
	compare := responseComparer(f)
	f.Fuzz(func(t *testing.T, program []byte) { compare(t, program) })
}
