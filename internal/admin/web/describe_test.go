package web

import (
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestARouteWithoutADescriptionIsNamed(t *testing.T) {
	if _, err := Operations(); err != nil {
		t.Error(err)
	}
	var r route
	r.path = "/v1/new"
	r.method = http.MethodGet
	r.scope = probe
	if _, err := describe([]route{r}); err == nil || !strings.Contains(err.Error(), "route /v1/new has no description") || !strings.Contains(err.Error(), "/v1/status is described, but is no route") {
		t.Errorf("got %v", err)
	}
}

func TestEveryKeyThatIsReadFromAQueryIsDescribed(t *testing.T) {
	described := map[string]bool{"seconds": true} // a parameter of the pprof routes
	for _, op := range descriptions() {
		for _, p := range op.Query {
			described[p.Name] = true
		}
	}
	reads, found := regexp.MustCompile(`(?:\(w, r, |(?:Query\(\)|values|query)\.(?:Get|Has)\()"(\w+)"`), 0
	files, _ := filepath.Glob("*.go")
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range reads.FindAllStringSubmatch(string(text), -1) {
			found++
			if !described[m[1]] && !strings.HasSuffix(file, "_test.go") {
				t.Errorf("%s reads the key %s, which describe.go lacks", file, m[1])
			}
		}
	}
	if found < 10 {
		t.Errorf("only %d keys were found: the pattern no longer fits the handlers", found)
	}
}
