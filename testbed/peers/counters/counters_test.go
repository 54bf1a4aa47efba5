package counters

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/subak-io/subak/testbed/fleet"
)

const plain = `package enforce

func (l *Limiter) count(c *tally, cost int64) {
	c.admitted.Add(cost) // counts
	if cost > 1 {
		c.again.refused.Add(2 * cost)
	}
	l.used.Add(cost) // decides
	_ = c.admitted.Load()
}
`

// source creates a source tree whose package enforce has the given files.
func source(t *testing.T, files map[string]string) string {
	repo := t.TempDir()
	for name, text := range files {
		path := filepath.Join(repo, "enforce", name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return repo
}

func TestOnlyCountersAreStripped(t *testing.T) {
	got, n := strip([]byte(plain))
	want := strings.NewReplacer(
		"c.admitted.Add(cost)", "_, _ = &c.admitted, cost",
		"c.again.refused.Add(2 * cost)", "_, _ = &c.again.refused, 2 * cost").Replace(plain)
	if n != 2 || string(got) != want {
		t.Errorf("%d\n%s\nwant\n%s", n, got, want)
	}
}

func TestTheOverlayHasTheFilesThatCount(t *testing.T) {
	repo := source(t, map[string]string{"a.go": plain, "b.go": "package enforce\n", "a_test.go": plain, "bucket/a.go": plain})
	name, err := writeOverlay(repo, t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	var overlay struct{ Replace map[string]string }
	if err := json.Unmarshal(text, &overlay); err != nil {
		t.Fatal(err)
	}
	other, err := os.ReadFile(overlay.Replace[filepath.Join(repo, "enforce", "a.go")])
	if err != nil || len(overlay.Replace) != 2 || strings.Contains(string(other), "admitted.Add") {
		t.Errorf("%v: %s, %v", overlay, other, err)
	}
}

func TestAPackageWithoutCountersIsAnError(t *testing.T) {
	for _, files := range []map[string]string{nil, {"b.go": "package enforce\n"}, {"b.go": "no Go"}} {
		if _, err := writeOverlay(source(t, files), t.TempDir()); err == nil {
			t.Errorf("no error for %v", files)
		}
	}
}

// Both builds of the probe must compile against the real package enforce.
func TestTheProbeIsBuiltEitherWay(t *testing.T) {
	for _, counting := range []bool{true, false} {
		p, err := start(t.Context(), fleet.Rig(t), "../../..", counting)
		if err != nil {
			t.Fatal(err)
		}
		for _, goroutines := range []int{1, 2} {
			if took, err := p.decide(1000, goroutines); err != nil || took <= 0 {
				t.Errorf("counting %v: %v, %v", counting, took, err)
			}
		}
	}
}
