package usage

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func firstOf(n int) time.Time { return time.Date(2026, time.Month(n), 1, 0, 0, 0, 0, time.UTC) }

// fixture is a store with a temporary data directory, in the month of December.
type fixture struct {
	*testing.T
	*Store
	dir    string
	hidden bool
	losses []string
}

func newFixture(t *testing.T) *fixture { return (&fixture{T: t, dir: t.TempDir()}).restart() }

func (d *fixture) restart() *fixture {
	d.losses = nil
	d.Store = NewStore(Config{Dir: d.dir, Node: "ams", MaxTenants: 9, Names: !d.hidden, Notify: func(n Notice) {
		if n.Loss {
			d.losses = append(d.losses, n.Text)
		}
	}}, firstOf(12))
	d.flush(12)
	return d
}

func (d *fixture) must(err error) {
	d.Helper()
	if err != nil {
		d.Fatal(err)
	}
}

func (d *fixture) count(n int64) { d.Add(gold, 7, Account{Name: "acme", Requests: n, Used: n}) }

func (d *fixture) flush(month int) (used int64) {
	d.Helper()
	d.must(d.Flush(firstOf(month)))
	return d.Snapshot().Classes[gold][7].Used
}

func (d *fixture) path(pattern string) string {
	return (&files{dir: d.dir, month: "2026-12"}).path(pattern)
}

func (d *fixture) read(path string) []byte {
	d.Helper()
	data, err := os.ReadFile(path)
	d.must(err)
	return data
}

func (d *fixture) write(pattern string, data []byte) {
	d.must(os.MkdirAll(filepath.Dir(d.path(pattern)), 0o700))
	d.must(os.WriteFile(d.path(pattern), data, 0o600))
}

func csvOf(used int64) []byte {
	b := unbounded("2026-12")
	b.Add(gold, 7, Account{Name: "acme", Requests: used, Used: used})
	return b.CSV("ams")
}

// olderVersion simulates an old release that writes no record, and has counted up to used in the
// CSV.
func (d *fixture) olderVersion(used int64) {
	d.write(exportPath, csvOf(used))
	_ = os.Remove(d.path(sealPath))
}

func (d *fixture) spreadsheet() {
	d.write(exportPath, []byte("\ufeff"+strings.NewReplacer(",", ";", "2026-12", "2026/12/01").Replace(string(d.read(d.path(exportPath))))))
}

func TestEachMonthHasItsFilesAndOldOnesArePruned(t *testing.T) {
	d := newFixture(t)
	d.flush(1)
	for n := 1; n <= 15; n++ {
		d.count(int64(n))
		if used := d.flush(n + 1); used != 0 {
			t.Fatalf("month %d begins with %d", n+1, used)
		}
	}
	d.write(exportPath+".123", nil)
	if used := d.flush(15); used != 15 {
		t.Errorf("a clock that went back found %d", used)
	}
	if files, _ := filepath.Glob(d.dir + "/*/*"); len(files) != 4*monthsKept || filepath.Base(files[0]) != "2026-03.usage" {
		t.Errorf("files: %v", files)
	}
}

func TestAMonthThatCouldNotBeSavedIsSavedLater(t *testing.T) {
	d := newFixture(t)
	d.count(5)
	obstacle := filepath.Join(d.dir, "usage")
	if os.WriteFile(obstacle, nil, 0o600) != nil || d.Flush(firstOf(13)) == nil || os.Remove(obstacle) != nil || d.Unsaved() != 5 {
		t.Fatal("a file in place of the directory did not fail the save")
	}
	d.flush(13)
	if used := d.restart().flush(12); used != 5 {
		t.Errorf("December has %d", used)
	}
}

func TestTheTotalsSurviveDamageToTheFiles(t *testing.T) {
	tear := func(d *fixture) { d.write(recordPath, d.read(d.path(recordPath))[:100]) }
	cut := func(d *fixture) { d.write(exportPath, []byte(header+"\n")) }
	forget := func(d *fixture) { d.must(os.RemoveAll(filepath.Join(d.dir, "records"))) }
	for name, c := range map[string]struct {
		event func(*fixture)
		used  int64 // the expected total; it was 100 before the files changed
		loss  string
		kept  int
	}{
		"nothing":                      {func(*fixture) {}, 100, "", 0},
		"a spreadsheet":                {(*fixture).spreadsheet, 100, "", 1},
		"a cut":                        {cut, 100, "", 1},
		"a higher figure is typed":     {func(d *fixture) { d.write(exportPath, csvOf(900)) }, 100, "", 1},
		"the exports are deleted":      {func(d *fixture) { d.must(os.RemoveAll(filepath.Join(d.dir, "usage"))) }, 100, "", 0},
		"the record is torn":           {tear, 100, "", 1},
		"the record is deleted":        {forget, 100, "", 0},
		"both are cut":                 {func(d *fixture) { tear(d); cut(d) }, 0, "seems to be cut", 2},
		"both are deleted":             {func(d *fixture) { forget(d); d.must(os.Remove(d.path(exportPath))) }, 0, "neither", 0},
		"an upgrade":                   {func(d *fixture) { forget(d); d.olderVersion(130) }, 130, "", 0},
		"an upgrade from a sheet":      {func(d *fixture) { forget(d); d.olderVersion(130); d.spreadsheet() }, 130, "", 1},
		"a rollback":                   {func(d *fixture) { d.olderVersion(130) }, 130, "", 0},
		"a rollback, then a sheet":     {func(d *fixture) { d.olderVersion(130); d.spreadsheet() }, 130, "", 1},
		"a rollback, then a cut":       {func(d *fixture) { d.olderVersion(130); cut(d) }, 100, "has less than before", 1},
		"a rollback, then a workbook":  {func(d *fixture) { d.olderVersion(130); d.write(exportPath, []byte("PK\x03\x04")) }, 100, "is missing", 1},
		"a rollback that began from 0": {func(d *fixture) { d.write(damagedPath, csvOf(110)); d.olderVersion(30) }, 140, "added again", 2},
		"and was repaired by hand":     {func(d *fixture) { d.write(damagedPath, csvOf(110)); d.olderVersion(140) }, 140, "unless you have merged", 1},
	} {
		t.Run(name, func(t *testing.T) {
			d := newFixture(t)
			d.count(100)
			d.flush(12)
			c.event(d)
			if used := d.restart().flush(12); used != c.used || !strings.Contains(fmt.Sprint(d.losses), c.loss) || c.loss == "" && d.losses != nil {
				t.Errorf("used %d, losses %q; want %d, %q", used, d.losses, c.used, c.loss)
			}
			d.count(1)
			d.flush(12)
			kept, _ := filepath.Glob(d.dir + "/*/*.kept-*")
			d.restart()
			if !bytes.Equal(d.read(d.path(exportPath)), csvOf(c.used+1)) || d.losses != nil || len(kept) != c.kept {
				t.Errorf("at the next start: losses %q, kept %v\n%s", d.losses, kept, d.read(d.path(exportPath)))
			}
		})
	}
}

func TestNothingThatWasSetAsideIsOverwritten(t *testing.T) {
	d := newFixture(t)
	d.count(5)
	for i := range 3 {
		d.flush(12)
		d.write(exportPath, fmt.Append(nil, "edit ", i))
	}
	d.flush(12)
	for i := range 3 {
		if kept := d.read(fmt.Sprint(d.dir, "/usage/2026-12.kept-", i+1)); string(kept) != fmt.Sprint("edit ", i) {
			t.Errorf("kept %q", kept)
		}
	}
}

func TestHidingNamesAlsoHidesThoseOnDisk(t *testing.T) {
	d := newFixture(t)
	d.count(5)
	d.flush(12)
	d.hidden = true
	d.restart()
	if all := append(d.read(d.path(exportPath)), d.read(d.path(recordPath))...); bytes.Contains(all, []byte("acme")) {
		t.Errorf("%s", all)
	}
}

func TestDetachedCountsLeaveTheFilesButNotOwn(t *testing.T) {
	d := newFixture(t)
	d.count(100)
	d.flush(12)
	d.count(5)
	if out := d.Detach("2026-12", UnsavedCounts); out.Requests() != 5 || d.flush(12) != 100 || d.Own(gold, 7).Requests != 105 {
		t.Errorf("detached %v, left %v", out, d.Snapshot())
	}
	d.flush(13)
	if months := d.Months(AllCounts); len(months) != 1 || d.Detach(months[0], AllCounts).Requests() != 100 {
		t.Fatalf("months %v", months)
	}
	d.flush(13)
	if used := d.restart().flush(12); used != 0 || d.losses != nil {
		t.Errorf("the files have %d; %q", used, d.losses)
	}
}
