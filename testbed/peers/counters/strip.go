package counters

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// writeOverlay writes a go build overlay that removes the counters from package enforce, and
// returns the overlay's path.
func writeOverlay(repo, dir string) (string, error) {
	files, err0 := filepath.Glob(filepath.Join(repo, "enforce", "*.go"))
	buckets, err1 := filepath.Glob(filepath.Join(repo, "enforce", "bucket", "*.go"))
	tenants, err2 := filepath.Glob(filepath.Join(repo, "enforce", "tenant", "*.go"))
	if err := errors.Join(err0, err1, err2); err != nil {
		return "", err
	}
	replaced, gone := map[string]string{}, 0
	for i, name := range slices.Concat(files, buckets, tenants) {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		text, err := os.ReadFile(name)
		if err != nil {
			return "", err
		}
		bare, n := strip(text)
		if bytes.Equal(bare, text) {
			continue
		}
		gone += n
		real, err := filepath.Abs(name)
		if err != nil {
			return "", err
		}
		replaced[real] = filepath.Join(dir, fmt.Sprint(i, "-", filepath.Base(name)))
		if err := os.WriteFile(replaced[real], bare, 0o600); err != nil {
			return "", err
		}
	}
	if gone == 0 {
		return "", fmt.Errorf("package enforce in %s has no counters: what is measured would be nothing", repo)
	}
	overlay := filepath.Join(dir, "overlay.json")
	all, err := json.Marshal(map[string]map[string]string{"Replace": replaced})
	return overlay, errors.Join(err, os.WriteFile(overlay, all, 0o600))
}

// One statement in package enforce reads a counter: a core gets a lease of tokens only after enough
// admissions. The build without counters replaces that statement (counterRead) by one that always
// reports enough admissions (busy). The leading tab prevents a match on a longer variable name that
// ends in n.
const (
	counterRead = "\tn := c.admitted.Load()"
	busy        = "\tn := c.mark.Load() + busyRun*cost"
)

// A payment from a core's leased tokens counts the units in the same word (payAndCount). The build
// without counters only subtracts them (pay).
const (
	payAndCount = "w+uint64(cost)*leftMask"
	pay         = "w-uint64(cost)"
)

// counts matches a statement that adds to a counter, as gofmt writes it.
var counts = regexp.MustCompile(`(?m)^(\t+)([\w.]+\.(?:admitted|refused|borrowed))\.Add\((.*)\)( //.*)?$`)

// strip replaces each statement such as c.admitted.Add(n) by the no-op _, _ = &c.admitted, n. It
// also returns the number of replacements.
func strip(text []byte) (bare []byte, n int) {
	bare = counts.ReplaceAll(text, []byte("${1}_, _ = &$2, $3$4"))
	bare = bytes.ReplaceAll(bare, []byte(payAndCount), []byte(pay))
	return bytes.ReplaceAll(bare, []byte(counterRead), []byte(busy)), len(counts.FindAll(text, -1))
}
