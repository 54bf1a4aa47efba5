package keyfiles

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/keyfile"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// fixture is a watcher, and the limits to which it publishes.
type fixture struct {
	*Watcher
	t                 *testing.T
	path              string
	inForce, outgoing []policy.Limit
	lists             []*keyfile.List
	writes            int
}

func newFixture(t *testing.T, text string) *fixture {
	f := &fixture{t: t, path: filepath.Join(t.TempDir(), "domains.csv")}
	f.Watcher = New(Deps{Log: slog.New(slog.DiscardHandler), Publish: func(lists []*keyfile.List) { f.lists = lists }, Limits: f.limits})
	f.write(f.path, text)
	f.inForce = f.load("{name: site, per: {host: true}, limit: 5/s, keys_file: PATH}")
	return f
}

func (f *fixture) limits() *keylimit.Limits {
	return keylimit.NewLimits(f.inForce, keylimit.Environment{Files: f.lists}).AddOutgoing(f.outgoing)
}

func (f *fixture) config(limit string) *config.Config {
	cfg, err := config.Parse("test", []byte("cluster: {name: c, single: true}\nnodes: [{name: a}]\nkey_limits: ["+strings.ReplaceAll(limit, "PATH", f.path)+"]\n"))
	if err != nil {
		f.t.Fatal(err)
	}
	return cfg
}

func (f *fixture) load(limit string) []policy.Limit {
	cfg := f.config(limit)
	if err := f.Load(cfg); err != nil {
		f.t.Fatal(err)
	}
	return cfg.KeyPolicy()
}

// write gives each version its own time, as edits that are a poll apart have.
func (f *fixture) write(path, text string) {
	f.writes++
	os.WriteFile(path, []byte(text), 0o600)
	os.Chtimes(path, time.Time{}, time.Unix(int64(f.writes), 0))
}

func (f *fixture) expect(what string, keys int, alarm string) {
	f.t.Helper()
	f.poll()
	f.poll()
	got := fmt.Sprint(f.Alarms())
	if n := f.limits().Entries[0].File.Len(); n != keys || !strings.Contains(got, alarm) || alarm == "" && got != "[]" {
		f.t.Errorf("%s: %d keys and the alarms %s, want %d and %q", what, n, got, keys, alarm)
	}
}

func domains(n int) (text string) {
	for i := range n {
		text += fmt.Sprintf("d%d.example,100/month\n", i)
	}
	return text
}

func TestOnlyACompleteFileReplacesTheKeys(t *testing.T) {
	f := newFixture(t, domains(300))
	for name, tc := range map[string]struct{ text, alarm string }{
		"empty":                        {"", "has no keys"},
		"stalled in a name":            {domains(299) + "d299.ex", "half written"},
		"stalled in a valid amount":    {domains(298) + "d298.example,100/m", "half written"},
		"stalled at the end of a line": {domains(200), "half written"},
	} {
		f.write(f.path, tc.text)
		f.expect(name, 300, tc.alarm)
	}
	os.Remove(f.path)
	f.expect("missing", 300, "no such file")
	f.load("{name: site, per: {host: true}, limit: 5/s, keys_file: PATH}")
	f.expect("missing at a reload", 300, "no such file")

	f.write(f.path, domains(290))
	f.expect("the last lines deleted", 290, "")
	f.write(f.path+".new", domains(3)+"bad\n")
	os.Rename(f.path+".new", f.path)
	f.expect("a short file renamed into place", 3, "skipped line 4")
}

func TestABadLineKeepsItsKeyAtAReloadAndStopsAStart(t *testing.T) {
	f := newFixture(t, domains(2)+"big.example,900/s\n")
	f.write(f.path, domains(3)+"big.example,lots\n")
	f.expect("a bad line", 4, "keep their previous amounts")
	cfg := f.config("{name: site, per: {host: true}, limit: 5/s, keys_file: PATH}")
	if err := f.Load(cfg); err != nil || f.lists[0].Find([]byte("big.example")).String() != "900/s" {
		t.Errorf("a reload fails (%v), or changes the key", err)
	}
	if err := New(f.deps).Load(cfg); !strings.Contains(fmt.Sprint(err), `line 4: "big.example"`) {
		t.Errorf("a start gives %v", err)
	}
}

func TestAFileIsReadOnlyOnceItHasStoppedChanging(t *testing.T) {
	f := newFixture(t, domains(1))
	for n := 2; n < 6; n++ {
		f.write(f.path, domains(n))
		f.poll()
		if f.lists[0].Len() != 1 {
			t.Fatalf("a growing file was read at %d keys", n)
		}
	}
	f.expect("complete", 5, "")
	read := f.lists[0]
	f.expect("unchanged", 5, "")
	if f.lists[0] != read {
		t.Error("an unchanged file was read again")
	}
}

func TestEachVersionOfALimitKeepsTheListThatFitsIt(t *testing.T) {
	f := newFixture(t, domains(2))
	if err := f.Load(f.config("{name: site, per: {host: true}, limit: 5/s, keys_file: PATH.missing}")); err == nil {
		t.Error("a configuration with a missing file was accepted")
	}
	f.expect("after a failed reload", 2, "")

	f.write(f.path+".2", "k,1/s\n")
	changed := f.load("{name: site, per: {header: K}, limit: 5/s, keys_file: PATH.2}")
	f.expect("before the cluster has the change", 2, "another per or unit")
	f.inForce, f.outgoing = changed, f.inForce
	f.expect("while it is pending", 1, "")
	if f.limits().Entries[0].Outgoing.File.Len() != 2 {
		t.Error("the outgoing version has another list")
	}
	f.outgoing = nil
	f.expect("afterwards", 1, "")
	if len(f.lists) != 1 {
		t.Errorf("%d lists are kept", len(f.lists))
	}
	f.load("{name: site, per: {header: K}, limit: 5/s}")
	if len(f.lists) != 0 {
		t.Error("a list outlasts its keys_file setting")
	}
}
