//go:build slow

package gate_test

import (
	"net/http"
	"net/url"
	"path"
	"regexp"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/subak-io/subak/enforce/gate"
)

// The origins' path handling is modelled with the standard library, and shares no code with the
// gate.
func TestNoSpellingCostsLessThanWhatAnOriginServesForIt(t *testing.T) {
	decoded := func(p string) string { p, _ = url.PathUnescape(p); return p }
	parameters := regexp.MustCompile(";[^/]*")
	origins := map[string]func(string) string{
		"nginx":   func(p string) string { return path.Clean(decoded(p)) },
		"Tomcat":  func(p string) string { return path.Clean(decoded(parameters.ReplaceAllString(p, ""))) },
		"IIS":     func(p string) string { return path.Clean(strings.ToLower(strings.ReplaceAll(decoded(p), `\`, "/"))) },
		"Express": func(p string) string { return strings.ToLower(strings.TrimSuffix(p, "/")) },
		"Rails":   func(p string) string { return strings.TrimSuffix(strings.TrimRight(p, "/"), ".css") },
	}
	rules := []gate.Rule{pathRule("/s/*", "low", 1), pathRule("/a", "high", 3), pathRule("/b/*", "high", 2), pathRule("*.css", "low", 1)}
	piece := rapid.SampledFrom(strings.Fields("/a /A /%61 /b /B /s / /. /.. /%2e%2E %2F %5c ;x .css a"))
	rapid.Check(t, func(rt *rapid.T) {
		for _, pieces := range rapid.SliceOfN(rapid.SliceOfN(piece, 1, 6), 30, 30).Draw(rt, "paths") {
			p := "/" + strings.TrimPrefix(strings.Join(pieces, ""), "/")
			status, cost := billed(t, gate.UnknownAllow, p, rules...)
			for name, serves := range origins {
				if s := serves(p); status == http.StatusOK && (s == "/a" && cost[0] < 3 || strings.HasPrefix(s, "/b/") && cost[0] < 2) {
					rt.Fatalf("%s serves %s for %s, which costs %v", name, s, p, cost)
				}
			}
		}
	})
}
