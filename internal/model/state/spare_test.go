package state

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"pgregory.net/rapid"
)

func reopen(t rapid.TB, d *Dir) (again *Dir, got testState, found bool, err error) {
	t.Helper()
	_ = d.Close()
	if again, err = Open(d.path, d.cluster, d.node); err != nil {
		t.Fatal(err)
	}
	found, err = again.Load(&got)
	return again, got, found, err
}

// Between two starts, one copy may be torn or deleted, a save may be interrupted, or a release
// without a spare copy may run. Load must still return the state that the node last acted on, or a
// later one.
func TestRuleSaveFirst_TheSpareIsNeverOlderThanWhatWasPromised(t *testing.T) {
	root := t.TempDir()
	rapid.Check(t, func(t *rapid.T) {
		must := func(err error) {
			if err != nil {
				t.Fatal(err)
			}
		}
		path, err := os.MkdirTemp(root, "")
		must(err)
		d, err := Open(path, "edge", "ams")
		must(err)
		defer func() { _ = d.Close() }()
		var promised, last uint64
		save := func() { last++; must(d.Save(testState{Epoch: last})) }
		save()
		promised = last
		for range 6 {
			one := d.file(rapid.SampledFrom([]string{fileName, spareName}).Draw(t, "file"))
			before, err := os.ReadFile(one)
			must(err)
			switch rapid.SampledFrom([]string{"save", "tear", "delete", "crash", "older version"}).Draw(t, "event") {
			case "save":
				save()
				promised = last
			case "tear":
				must(os.WriteFile(one, before[:rapid.IntRange(0, len(before)-1).Draw(t, "length")], 0o600))
			case "delete":
				must(os.Remove(one))
			case "crash":
				save()
				must(os.WriteFile(one, before, 0o600))
			case "older version":
				save()
				promised = last
				swept, _ := filepath.Glob(d.file(fileName + ".*"))
				if len(swept) != 2 {
					t.Fatalf("an older version would remove %v", swept)
				}
				must(os.Remove(swept[0]))
				must(os.Remove(swept[1]))
			}
			var got testState
			if d, got, _, err = reopen(t, d); err != nil || got.Epoch < promised || d.Fault().Lost {
				t.Fatalf("found %d, %v, %+v after promising %d", got.Epoch, err, d.Fault(), promised)
			}
			promised = got.Epoch
		}
	})
}

func TestALossIsDistinguishedFromAFirstStart(t *testing.T) {
	tear := func(path string) error { return os.Truncate(path, 0) }
	keep := func(string) error { return nil }
	for name, c := range map[string]struct {
		file, spare       func(string) error
		found, torn, lost bool
	}{
		"the file is emptied":    {tear, keep, true, false, false},
		"the file is deleted":    {os.Remove, keep, true, false, false},
		"both are emptied":       {tear, tear, false, true, true},
		"only a torn spare":      {os.Remove, tear, false, true, true},
		"only a torn file":       {tear, os.Remove, false, true, true},
		"both have been deleted": {os.Remove, os.Remove, false, false, true},
	} {
		d, _, _, _ := reopen(t, open(t, t.TempDir(), "edge", "ams"))
		if d.Fault() != (Fault{}) {
			t.Errorf("a first start has the fault %v", d.Fault())
		}
		if err := errors.Join(d.Save(testState{Epoch: 7}), c.file(d.file(fileName)), c.spare(d.file(spareName))); err != nil {
			t.Fatal(err)
		}
		d, _, found, err := reopen(t, d)
		if f := d.Fault(); found != c.found || errors.Is(err, ErrTorn) != c.torn || f.Lost != c.lost || f.Err == nil {
			t.Errorf("%s: found %v, err %v, fault %+v", name, found, err, f)
		}
		_ = d.Close()
	}
}

func BenchmarkSave(b *testing.B) {
	d, err := Open(b.TempDir(), "edge", "ams")
	if err != nil {
		b.Fatal(err)
	}
	defer d.Close()
	for b.Loop() {
		if err := d.Save(testState{Lent: make([]string, 1000)}); err != nil {
			b.Fatal(err)
		}
	}
}
