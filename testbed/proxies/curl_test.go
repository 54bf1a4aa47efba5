//go:build slow

package proxies

import (
	"bufio"
	"io"
	"net/http"
	"os/exec"
	"strings"
	"testing"
)

// curl runs curl with the arguments, and returns the headers and body of the last response.
func curl(t *testing.T, args ...string) response {
	t.Helper()
	out, err := exec.Command(program(t, "curl"), append([]string{"-sS", "-i", "--max-time", "20"}, args...)...).CombinedOutput()
	if err != nil {
		t.Fatalf("curl %q: %v\n%s", args, err, out)
	}
	text := strings.Replace(string(out), "HTTP/2 ", "HTTP/2.0 ", 1) // the form that net/http parses
	res, err := http.ReadResponse(bufio.NewReader(strings.NewReader(text)), nil)
	if err != nil {
		t.Fatalf("curl %q: %v\n%s", args, err, out)
	}
	body, err := io.ReadAll(res.Body)
	if err != nil {
		t.Fatalf("curl %q: %v\n%s", args, err, out)
	}
	return response{res, string(body)}
}

func TestCurlGetsTheSameThroughEveryProxy(t *testing.T) {
	each(t, func(t *testing.T, p proxy) {
		r := stageWithProxy(t, p)
		wantRefused(t, curl(t, r.url("/page")), "uncleared")
		wantRefused(t, curl(t, "-d", "a=b", r.url("/page")), "uncleared")
		wantAdmitted(t, curl(t, "-d", "a=b", r.url("/api/x")), "POST /api/x a=b ")
		wantRefused(t, curl(t, "-H", "X-Forwarded-For: 203.0.113.9", "-H", "X-Original-URI: /api/x", r.url("/page")), "uncleared")
	})
}

func TestCurlAsksTheNodeItself(t *testing.T) {
	t.Parallel()
	r := newStage(t)
	for _, version := range []string{"--http1.0", "--http1.1", "--http2-prior-knowledge"} {
		for frontendText, want := range map[string]int{nginxListener: 403, proxyListener: 429} {
			url := "http://" + r.listeners[frontendText] + "/v1/check"
			if a := curl(t, version, "-H", "X-Original-Method: POST", "-H", "X-Original-URI: /api/x", url); a.StatusCode != 200 || a.body != "" {
				t.Errorf("%s %s: status %d, body %q; want 200 without one", version, frontendText, a.StatusCode, a.body)
			}
			a := curl(t, version, url)
			if a.StatusCode != want || a.body != "" || a.Header.Get("Retry-After") == "" || a.Header.Get("RateLimit") == "" {
				t.Errorf("%s %s: status %d, body %q, header %v; want %d without a body", version, frontendText, a.StatusCode, a.body, a.Header, want)
			}
			if status := a.Header.Get("X-Subak-Status"); (want == 403) != (status == "429") {
				t.Errorf("%s %s: X-Subak-Status %q", version, frontendText, status)
			}
		}
	}
}
