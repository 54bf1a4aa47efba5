//go:build recovery

package recovery

import (
	"encoding/json"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/testbed/fleet"
)

const lossLimits = `
node: {key_wait: 1s}
key_limits: [{name: plan, per: {header: X-Key}, limit: 3/366d}]
listeners: [{name: door, listen: "$LISTENER", check: {enabled: true, path: /check}}]
`

func reportsLoss(n *fleet.Node) bool {
	return slices.ContainsFunc(n.Status().Alarms, func(a api.Alarm) bool { return a.Kind == api.AlarmLoss })
}

// spendAndBlock uses up the limit of the key "spent", and blocks the key "blocked".
func spendAndBlock(t *testing.T, n *fleet.Node) {
	for range 3 {
		if code := n.Check(http.Header{"X-Key": {"spent"}}); code != http.StatusOK {
			t.Fatalf("a new key gets %d", code)
		}
	}
	n.MustRun("key", "block", "plan", "blocked")
}

func refusesBoth(n *fleet.Node) bool {
	return n.Check(http.Header{"X-Key": {"spent"}}) != http.StatusOK && n.Check(http.Header{"X-Key": {"blocked"}}) != http.StatusOK
}

// damageFiles applies damage to a file, or to all files of a directory.
func damageFiles(t *testing.T, path string, damage func(path string, size int64) error) {
	err := filepath.WalkDir(path, func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		info, err := e.Info()
		if err != nil {
			return err
		}
		return damage(path, info.Size())
	})
	if err != nil {
		t.Fatal(err)
	}
}

var damages = map[string]func(path string, size int64) error{
	"truncated": func(path string, size int64) error { return os.Truncate(path, size/2) },
	"emptied":   func(path string, _ int64) error { return os.Truncate(path, 0) },
	"deleted":   func(path string, _ int64) error { return os.Remove(path) },
}

func TestASingleNodeReportsEachLostFileUntilAnOperatorAcceptsIt(t *testing.T) {
	t.Parallel()
	for _, file := range []string{"keys/counts", "keys", "overrides.log"} {
		for how, damage := range damages {
			t.Run(file+" "+how, func(t *testing.T) {
				f := fleet.New(t, "cluster: {single: true}\nnodes: [{name: a}]"+lossLimits)
				a := f.Node("a")
				restart := func(meanwhile func()) {
					a.Stop(billGrace)
					meanwhile()
					f.AwaitReady(a.Start(fleet.Options{Disk: true, Seeds: []*fleet.Node{}}))
				}
				f.AwaitReady(a.Start(firstWithDisk()))
				spendAndBlock(t, a)
				restart(func() { damageFiles(t, filepath.Join(a.DataDir, file), damage) })
				restart(func() {})
				if out, code := a.Run("status"); code != 1 || !strings.Contains(out, "subak loss accept") {
					t.Fatalf("status exits with %d:\n%s", code, out)
				}
				ids := regexp.MustCompile(`(?m)^\S+`).FindAllString(a.MustRun("loss", "list"), -1)
				a.MustRun(append([]string{"loss", "accept"}, ids...)...)
				a.MustRun("status")
				restart(func() {})
				a.MustRun("status")
			})
		}
	}
}

func TestAClusterReportsALossOnlyIfNoCopyIsLeft(t *testing.T) {
	t.Parallel()
	f := fleet.New(t, "nodes: [{name: a}, {name: b}, {name: c}]"+lossLimits)
	all := f.Start(firstWithDisk(), "a", "b", "c")
	f.AwaitReady(all...)
	spendAndBlock(t, all[0])
	restartWithoutCounts := func(nodes ...*fleet.Node) {
		f.Await("all nodes know the holders", func() bool {
			return !slices.ContainsFunc(all, func(n *fleet.Node) bool {
				text, _ := os.ReadFile(filepath.Join(n.DataDir, "manifest.json"))
				var manifest struct {
					Kinds map[string]struct{ Holders []any }
				}
				return json.Unmarshal(text, &manifest) != nil || len(manifest.Kinds["overrides"].Holders) < 3 || len(manifest.Kinds["key-counts"].Holders) < 2
			})
		})
		f.Stop(billGrace, all...)
		for _, n := range nodes {
			for _, file := range []string{"keys/counts", "overrides.log"} {
				if err := os.RemoveAll(filepath.Join(n.DataDir, file)); err != nil {
					t.Fatal(err)
				}
			}
		}
		f.AwaitReady(f.Start(fleet.Options{Disk: true}, "a", "b", "c")...)
	}
	restartWithoutCounts(all[1])
	f.Await("the keys are refused everywhere, and there is no alarm", func() bool {
		return !slices.ContainsFunc(all, func(n *fleet.Node) bool { return !refusesBoth(n) || reportsLoss(n) })
	})
	restartWithoutCounts(all...)
	f.Await("all nodes report both losses", func() bool {
		return !slices.ContainsFunc(all, func(n *fleet.Node) bool {
			list := n.MustRun("loss", "list")
			return !reportsLoss(n) || !strings.Contains(list, "key-counts-") || !strings.Contains(list, "overrides-")
		})
	})
}
