//go:build slow

package manual

import (
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/subak-io/subak/internal/sim/rig"
)

func TestEveryExampleDoesWhatItShows(t *testing.T) {
	// Some pages run Go programs that import these.
	if err := rig.DependOn(root, root+"enforce/..."); err != nil {
		t.Fatal(err)
	}
	// The tests of the pages mostly wait, so all run concurrently, however few cores there are.
	var wg sync.WaitGroup
	for _, path := range slices.Concat([]string{root + "README.md"}, glob(t, docs+"start/*.md"), glob(t, docs+"guides/*.md")) {
		if path == clientsGuide || path == cachesGuide {
			continue
		}
		wg.Go(func() {
			t.Run(strings.TrimSuffix(filepath.Base(path), ".md"), func(t *testing.T) { follow(t, read(t, path)) })
		})
	}
	wg.Wait()
}
