// Package recorded compares the figures of seeded simulations with a package's testdata/figures.txt.
// Only tests import it.
//
// A test's own limits are far outside the spread over seeds, so that they never fail by chance. The
// file shows the smaller effects of a change, which a reviewer judges in the diff. It has the figures
// of the tier ci, since the other tiers run other numbers of seeds.
package recorded

import (
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/subak-io/subak/internal/base/tier"
)

const path = "testdata/figures.txt"

var (
	update = flag.Bool("update", false, "write the figures of the tests that run to "+path)
	shift  = flag.Uint64("shift", 0, "use the `N`th other set of seeds, and compare no recorded figures")

	fileMu sync.Mutex // parallel tests share the file
)

// Seed returns the seed that replaces n in the set that -shift selects. n must be below 10,000.
func Seed(n uint64) uint64 { return n + *shift*10_000 }

// Figures logs one line of figures, and compares it with the recorded line or, with -update, records
// it. Call it at most once in a test or subtest.
func Figures(t *testing.T, format string, args ...any) {
	t.Helper()
	got := fmt.Sprintf(format, args...)
	t.Log(got)
	recordedSeeds := tier.Pick(false, true, false) && *shift == 0
	var err error
	switch {
	case recordedSeeds && *update:
		err = write(path, t.Name(), got)
	case recordedSeeds:
		err = compare(path, t.Name(), got)
	case *update:
		err = errors.New("-update needs SUBAK_TIER=ci, and no -shift")
	}
	if err != nil {
		t.Error(err)
	}
}

func compare(path, test, got string) error {
	byTest, err := read(path)
	if err != nil || byTest[test] == got {
		return err
	}
	return fmt.Errorf(`a recorded figure has changed, which need not be a fault
recorded: %s
now:      %s
To accept it, run this in the package's folder, and review the diff of %s:
    SUBAK_TIER=ci go test -tags slow -update`, byTest[test], got, path)
}

func write(path, test, got string) error {
	fileMu.Lock()
	defer fileMu.Unlock()
	byTest, err := read(path)
	if err != nil {
		return err
	}
	byTest[test] = got
	var lines []string
	for name, figures := range byTest {
		lines = append(lines, name+": "+figures+"\n")
	}
	slices.Sort(lines)
	return os.WriteFile(path, []byte(strings.Join(lines, "")), 0o600)
}

func read(path string) (byTest map[string]string, err error) {
	text, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	byTest = map[string]string{}
	for line := range strings.Lines(string(text)) {
		test, figures, _ := strings.Cut(strings.TrimSpace(line), ": ")
		byTest[test] = figures
	}
	return byTest, nil
}
