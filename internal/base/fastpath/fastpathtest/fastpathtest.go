// Package fastpathtest runs the tests that use an HTTP listener twice: with the fast path, and then
// with net/http alone.
package fastpathtest

import (
	"flag"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/subak-io/subak/internal/base/fastpath"
)

var repeated sync.Map // has the names of top-level tests as keys

// Repeat selects a test for the second run. Call it from the helper that starts a server.
func Repeat(t testing.TB) {
	if name, _, _ := strings.Cut(t.Name(), "/"); strings.HasPrefix(name, "Test") {
		repeated.Store(name, nil)
	}
}

// BothPaths replaces the testing.M in a TestMain.
type BothPaths struct{ M *testing.M }

// Run runs the tests. If they pass, it runs those that called Repeat again without the fast path.
func (b BothPaths) Run() (code int) {
	code = b.M.Run()
	var names []string
	for name := range repeated.Range {
		names = append(names, name.(string))
	}
	if code != 0 || names == nil {
		return code
	}
	pattern := "^(" + strings.Join(names, "|") + ")$"
	if _, subtests, ok := strings.Cut(flag.Lookup("test.run").Value.String(), "/"); ok {
		pattern += "/" + subtests
	}
	// The first run has logged the files that these tests read. Package testing would not flush that log
	// a second time, and go test caches no result whose log is incomplete.
	for name, value := range map[string]string{"test.run": pattern, "test.bench": "", "test.fuzz": "", "test.testlogfile": ""} {
		_ = flag.Set(name, value) // these flags take any string
	}
	fmt.Printf("repeating %d tests without the fast path\n", len(names))
	fastpath.Disable()
	return b.M.Run()
}
