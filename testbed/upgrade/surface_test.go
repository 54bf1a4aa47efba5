//go:build upgrade

// Package upgrade tests that this tree is compatible with the last release; see
// docs/internals/releases.md. Run it with make suite NAME=upgrade and make suite NAME=api, which build
// bin/subak first.
package upgrade

import (
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/fleet"
)

const present = "../../bin/subak"

// release is a version of Subak, unpacked and built.
type release struct{ source, binary string }

// lastRelease returns the release that this tree must be compatible with, and makes the test parallel.
func lastRelease(t *testing.T) release {
	t.Parallel()
	binary := fleet.Released(t)
	return release{filepath.Join(filepath.Dir(binary), "src"), binary}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func run(t *testing.T, program string, args ...string) string {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.Command(program, args...)
	cmd.Env, cmd.Stderr = rig.CleanEnv(), &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s%s", cmd, err, out, &stderr)
	}
	return string(out)
}

func read(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	must(t, err)
	return string(text)
}

// removed lists what the changelog's section "Unreleased" says is gone.
var removed = []string{
	"ignoring", "older", ".components.schemas.KeyChange.properties.ignoring", ".components.schemas.Overview.properties.older",
	`.cluster.data_dir=""`, ".key_limits[].conserved=false", ".listeners[].trusted_hops=0", // as defaults
	".definitions.Admin.properties.insecure", ".admin.insecure", ".admin.insecure=false", ".admin.insecure=true", "subak-run --admin-insecure",
	"subak-config-check --admin-insecure", "subak-config-print --admin-insecure", "subak-doctor --admin-insecure", "subak-snippet --admin-insecure",
	"subak-sim-run --without",
	`.gossip.listen="0.0.0.0:7946"`, // as the default of a single node
}

// kept fails the test for each name that the release has (old) and the current tree lacks (now).
func kept(t *testing.T, what string, old, now []string) {
	t.Helper()
	old = slices.Compact(slices.Sorted(slices.Values(old)))
	if len(old) == 0 {
		t.Fatalf("found no %s in the release", what)
	}
	for _, name := range old {
		if !slices.Contains(now, name) && !slices.Contains(removed, name) {
			t.Errorf("%s: the release has %s, and this tree does not", what, name)
		}
	}
	t.Logf("compared %d %s", len(old), what)
}

func TestAPIKeepsCommandsAndFlags(t *testing.T) {
	old := lastRelease(t)
	flag := regexp.MustCompile(`\\fB(-[\w-]+)\\fP`)
	list := func(binary string) (names []string) {
		dir := t.TempDir()
		run(t, binary, "man", dir)
		pages, err := os.ReadDir(dir)
		must(t, err)
		for _, page := range pages {
			for _, m := range flag.FindAllStringSubmatch(read(t, filepath.Join(dir, page.Name())), -1) {
				names = append(names, strings.TrimSuffix(page.Name(), ".1")+" "+m[1])
			}
		}
		return names
	}
	kept(t, "flags of commands", list(old.binary), list(present))
}

func TestAPIKeepsMetricsAndRoutes(t *testing.T) {
	old := lastRelease(t)
	r := newTrio(t, old)
	r.startAll()
	r.restart(1, present)
	r.await(1, "its base", hasBase)
	keepsMetrics(t, r.nodes[0].AdminAddress, r.nodes[1].AdminAddress)
	keepsRoutes(t, old, r.nodes[0].AdminAddress, r.nodes[1].AdminAddress)
}

// keepsMetrics checks that a current node exports all metrics and labels of a released node. The
// arguments are their admin addresses.
func keepsMetrics(t *testing.T, oldNode, newNode string) {
	sample, label := regexp.MustCompile(`(?m)^(budget_\w+)(.*)`), regexp.MustCompile(`[{,](\w+)="`)
	list := func(node string) (names []string) {
		for _, m := range sample.FindAllStringSubmatch(ask(t, http.MethodGet, node, "/metrics").body, -1) {
			names = append(names, m[1])
			for _, l := range label.FindAllStringSubmatch(m[2], -1) {
				names = append(names, m[1]+"{"+l[1]+"}")
			}
		}
		return names
	}
	// Many counters appear only after their first event, which may have happened at only one of the
	// nodes. For those, it is enough that the binary contains the name.
	binary := read(t, present)
	var old, now []string
	missing := func(name string) bool { return !slices.Contains(now, name) }
	eventually(func() bool {
		old, now = list(oldNode), list(newNode) // scrape both again, because some gauges exist only during startup
		old = slices.DeleteFunc(old, func(name string) bool {
			family, _, _ := strings.Cut(name, "{")
			return missing(family) && strings.HasSuffix(family, "_total") && strings.Contains(binary, strings.SplitN(family, "_", 3)[2])
		})
		return subset(old, now) // gauges about peers appear after a few round trips
	})
	kept(t, "metrics and labels", old, now)
}

// A small cluster does not send every kind of packet. The codec's golden packets cover the
// remaining kinds. This test compares them with the release's, so that a wire format change cannot
// be hidden by updating them.
func TestUpgradeKeepsTheGoldenPackets(t *testing.T) {
	old := lastRelease(t)
	run(t, "go", "test", "-run", "IsStable", "../../gossip/wire")
	// A golden packet in hex is the array header, the major version, the minor version (which may
	// increase), and the payload.
	packet := regexp.MustCompile(`"((?:9[0-9a-f]|dc00[0-9a-f]{2})[0-9a-f])[0-9a-f]([0-9a-f]{4,})"}`)
	list := func(dir string) (packets []string) {
		files, _ := filepath.Glob(dir + "/gossip/wire/*_test.go")
		for _, file := range files {
			for _, m := range packet.FindAllStringSubmatch(read(t, file), -1) {
				packets = append(packets, m[1]+"x"+m[2])
			}
		}
		return packets
	}
	kept(t, "golden packets", list(old.source), list("../.."))
	if t.Failed() {
		t.Fatal("the wire format has changed: append a field or add a kind of packet instead (docs/internals/releases.md)")
	}
}
