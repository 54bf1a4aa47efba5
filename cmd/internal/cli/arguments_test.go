package cli

import (
	"io"
	"strings"
	"testing"
)

func TestTheCommandOfAComposeServiceStartsRatelimit(t *testing.T) {
	for line, want := range map[string]string{
		"/usr/bin/subak /bin/ratelimit":     "ratelimit",
		"/usr/bin/subak /bin/ratelimit --x": "ratelimit",
		"/usr/bin/subak ratelimit --x":      "ratelimit --x",
	} {
		if got := strings.Join(arguments(&program{err: io.Discard}, strings.Fields(line)), " "); got != want {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
}
