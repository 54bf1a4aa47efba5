//go:build edge

package edge

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/goleak"

	"github.com/subak-io/subak/internal/admin/scaffold"
	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/fleet"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m, goleak.Cleanup(rig.BuildSubak())) }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// initSection runs subak init, and returns its file from a top-level key on. The rest is the fleet's to set.
func initSection(t *testing.T, key string, flags ...string) string {
	workstation := fleet.NewMachine(t, "workstation", nil)
	workstation.Init(t, flags...)
	_, rest, _ := strings.Cut(workstation.Read(t, scaffold.SharedFile), "\n"+key+":")
	return key + ":" + rest
}

// initEdge returns the limits and the listener of the job edge, for a fleet. The text ends within the listener.
func initEdge(t *testing.T, origin, domains string) string {
	listen, file := fleet.FreeAddress(t), filepath.Join(t.TempDir(), scaffold.DomainFile)
	must(t, os.WriteFile(file, []byte(domains), 0o600))
	text := initSection(t, "key_limits", "--job", "edge", "--backend", origin, "--listen", listen)
	return strings.NewReplacer(listen, "$LISTENER", scaffold.DomainFile, file).Replace(text)
}

// certificateFile returns the path of a file with a new certificate and its key.
func certificateFile(f *fleet.Fleet) string {
	cert, key := rig.NewCertificate()
	return f.File(string(cert) + string(key))
}
