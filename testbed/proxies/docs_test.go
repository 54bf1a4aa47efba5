//go:build slow

package proxies

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// The test in package docs checks the reverse: that every file shown in the guides is run by some
// test.
func TestUsersAreShownTheFilesThatAreTested(t *testing.T) {
	t.Parallel()
	read := func(pattern string) map[string]string {
		paths, err := filepath.Glob(pattern)
		if err != nil {
			t.Fatal(err)
		}
		texts := map[string]string{}
		for _, path := range paths {
			text, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			texts[path] = string(text)
		}
		return texts
	}
	blocks := map[string]bool{}
	for _, page := range read("../../docs/*/*.md") {
		for part := range strings.SplitSeq(page, "\n```") {
			_, body, _ := strings.Cut(part, "\n") // skip the code fence's language tag
			blocks[body+"\n"] = true
		}
	}
	byHand := []string{"haproxy.cfg", "subak.lua", "nginx.conf", "nginx-cache.conf", "Caddyfile", "listeners.yaml", "traefik.yaml", "traefik-site.yaml"}
	for name, text := range read("*") {
		if filepath.Ext(name) != ".go" && !slices.Contains(byHand, name) && !blocks[text] {
			t.Errorf("no page of the manual shows %s as it is", name)
		}
	}
}
