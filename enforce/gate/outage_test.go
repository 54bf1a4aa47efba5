package gate_test

import (
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/enforce/gate"
)

// logsOnce returns a function that sends several requests for a path, a minute apart, and checks
// that they produce only one log line.
func logsOnce(t *testing.T, backend *url.URL) func(path, want string) {
	w := newFixture(t, 10, 10)
	var logged strings.Builder
	deps := w.deps()
	deps.Log = slog.New(slog.NewTextHandler(&logged, nil))
	g, err := gate.New(gate.Config{Backends: to(backend), OnUnknown: gate.UnknownAllow}, deps)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(g.Close)
	ask := func(path string) {
		defer func() { _ = recover() }() // a truncated response aborts the handler with a panic
		g.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("GET", path, nil))
	}
	return func(path, want string) {
		t.Helper()
		logged.Reset()
		for range 7 {
			w.now.Add(int64(time.Minute))
			ask(path)
		}
		if got := logged.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, want) {
			t.Errorf("logged %q, want one line with %q", got, want)
		}
	}
}

func TestEachCauseOfABackendsFailureIsLoggedOnce(t *testing.T) {
	backend := origin(t, func(w http.ResponseWriter, r *http.Request) {
		c, _, _ := http.NewResponseController(w).Hijack()
		defer c.Close()
		io.WriteString(c, map[string]string{
			"/ssh": "SSH-2.0\r\n", "/half": "HTTP/1.0 200 OK\r\nContent-Length: 2\r\n\r\nx", "/ok": "HTTP/1.0 200 OK\r\n\r\n",
		}[r.URL.Path])
	})
	check := logsOnce(t, backend)
	check("/", "it closes the connection")
	check("/ssh", "no valid answer")
	check("/half", "broke off")
	check("/ok", "answers again")
	check("/", "it closes the connection")

	logsOnce(t, mustURL("https://"+backend.Host))("/", "does not speak TLS")
	files, _ := certificate(t)
	private, _ := serveWith(t, gate.Config{TLS: files}, http.HandlerFunc(echo))
	logsOnce(t, private)("/", "unknown CA")
}
