package usage

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/model/epoch"
)

// releases simulates this release and v0.3.0 taking turns on one data directory, and sums the
// replicated parts as a cluster would.
type releases struct {
	*fixture
	counted int64 // requests counted in the processes' own parts
	imports map[uint64]Import
}

func (r *releases) run(count int64) {
	r.losses = nil
	r.Store = NewStore(Config{
		Dir: r.dir, Node: "ams", MaxTenants: 9, Process: rand.Uint64() | 1,
		Notify: func(n Notice) {
			if n.Loss {
				r.losses = append(r.losses, n.Text)
			}
		},
		Import: func(x Import) error {
			if x.Version > r.imports[x.ID].Version {
				r.imports[x.ID] = x
			}
			return nil
		},
	}, firstOf(12))
	r.must(r.ImportFiles())
	r.flush(12)
	r.count(count)
	r.counted += count
	r.flush(12)
}

// runOlder simulates v0.3.0, which writes record files without a process ID and does not update
// their baseline copies.
func (r *releases) runOlder(do func()) {
	baseline, err := os.ReadFile(r.path(baselinePath))
	r.restart()
	do()
	r.flush(12)
	r.must(os.Remove(r.path(baselinePath)))
	if err == nil {
		r.write(baselinePath, baseline)
	}
}

func (r *releases) remove(patterns ...string) {
	for _, pattern := range patterns {
		r.must(os.RemoveAll(filepath.Dir(r.path(pattern))))
	}
}

func TestCountsOfAnOlderReleaseAreImportedOnce(t *testing.T) {
	for name, c := range map[string]struct {
		between func(*releases)
		want    int64
		loss    bool
	}{
		"a restart":                      {func(*releases) {}, 111, false},
		"a rollback that counts nothing": {func(r *releases) { r.runOlder(func() {}) }, 111, false},
		"a rollback that counts":         {func(r *releases) { r.runOlder(func() { r.count(1000) }) }, 1111, false},
		"a rollback to v0.2.0":           {func(r *releases) { r.olderVersion(1110) }, 1111, false},
		"a rollback that hands over":     {func(r *releases) { r.runOlder(func() { r.Detach("2026-12", AllCounts) }) }, 1, false},
		"the record is deleted":          {func(r *releases) { r.remove(recordPath) }, 111, false},
		"the baseline is deleted":        {func(r *releases) { r.remove(baselinePath) }, 111, false},
		"both are deleted":               {func(r *releases) { r.remove(recordPath, baselinePath) }, 111, true},
		"record and CSV are deleted":     {func(r *releases) { r.remove(recordPath, exportPath) }, 111, true},
	} {
		t.Run(name, func(t *testing.T) {
			r := &releases{fixture: &fixture{T: t, dir: t.TempDir()}, imports: map[uint64]Import{}}
			r.runOlder(func() { r.count(100) })
			r.run(10)
			if len(r.losses) > 0 {
				t.Fatalf("the upgrade reports %q", r.losses)
			}
			c.between(r)
			r.run(1)
			loss := len(r.losses) > 0
			r.run(0)
			got := r.counted
			for _, x := range r.imports {
				got += x.Counts.Classes[gold][7].Used
			}
			if got != c.want || loss != c.loss {
				t.Errorf("the parts have %d, and a loss is reported: %v; want %d and %v", got, loss, c.want, c.loss)
			}
		})
	}
}

func TestAPartIsBoundedAndKeepsItsSum(t *testing.T) {
	for tenants, name := range map[int]string{10_000: "", 100_000: strings.Repeat("n", 40)} {
		b := New("2026-12", tenants, true)
		for i := range tenants {
			b.Add(gold, epoch.IDOf(fmt.Sprint(i)), Account{Name: name, Requests: int64(1 + i), Used: int64(1 + i)})
		}
		body, sum := b.Encode(), unbounded(b.Month)
		t.Logf("%d tenants take %d bytes", tenants, len(body))
		heaviest := epoch.IDOf(fmt.Sprint(tenants - 1))
		if !DecodePart(body, sum.Add) || len(body) > partBytes || sum.Requests() != b.Requests() || sum.Classes[gold][heaviest] != b.Classes[gold][heaviest] {
			t.Errorf("%d tenants: %d bytes have %d of %d requests", tenants, len(body), sum.Requests(), b.Requests())
		}
		if DecodePart(body[:len(body)-1], sum.Add) {
			t.Errorf("%d tenants: a body that is cut short is valid", tenants)
		}
	}
}
