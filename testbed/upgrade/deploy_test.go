//go:build upgrade

package upgrade

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/testbed/fleet"
)

// The budget origin has no takeover, which the release stores as unset and this tree reads as 0%. Requests with a
// key have a budget of their own, so that only the key limit refuses them.
const deployedFile = listed + `
node: {key_wait: 1s}
gossip: {tick: 100ms, term: 1s}
budgets: [{name: origin, limit: %g/s, burst: 500ms}, {name: users, limit: 3000/s, takeover: 0%%}]
key_limits: [{name: daily, match: {header: {X-Limit: daily}}, per: {header: X-Key}, limit: 3/day}]
listeners:
  - {name: web, listen: "$LISTENER", wait: 0s, check: {enabled: true, path: /check}, default: {budget: origin},
     trusted_peers: [127.0.0.0/8], rules: [{match: {header: {X-Limit: daily}}, budget: users}]}
`

// The limits of origin, in requests/s.
const fileLimit, appliedLimit, editedLimit = 12.0, 36.0, 24.0

// deployed is a cluster in which the key "spent" has used its day, and the key "thief" is blocked.
type deployed struct {
	*gateway
	limit    float64 // of origin, which must be in force
	takeover bool    // whether origin must have the setting
	checks   int
}

func newDeployed(t *testing.T, old release) *deployed {
	if left := time.Until(time.Now().Truncate(24 * time.Hour).Add(24 * time.Hour)); left < 5*time.Minute {
		time.Sleep(left) // the counts would start again at midnight
	}
	d := &deployed{gateway: &gateway{Fleet: fleet.New(t, fmt.Sprintf(deployedFile, fileLimit)), t: t}, limit: fileLimit}
	d.startListed(old.binary, first...)
	d.Node("ams").MustRun("key", "block", "daily", "thief")
	expectAdmitted(t, d.Fleet, "daily", "spent", 6, 3)
	return d
}

// applyAnotherLimit leaves the nodes' files behind the cluster.
func (d *deployed) applyAnotherLimit() {
	d.limit = appliedLimit
	file := d.File(strings.ReplaceAll(fmt.Sprintf(deployedFile, d.limit), "$LISTENER", d.Node("ams").Listener))
	d.Node("ams").MustRun("apply", "-f", file, "--wait")
}

// roll restarts the nodes one by one, and checks after each that nothing has changed.
func (d *deployed) roll(binary string, nodes ...*fleet.Node) {
	d.t.Helper()
	for _, n := range nodes {
		d.stop(n)
		n.Start(fleet.Options{Disk: true, Binary: binary})
		d.awaitReady()
		if binary != present { // the release is ready as soon as it can serve one budget
			d.Await(n.Name+" has its base in the budget users", func() bool { return n.Status().Budgets[1].Ceiling > 0 })
		}
		d.check()
	}
}

func (d *deployed) check() {
	d.t.Helper()
	for _, n := range d.Running() {
		s := n.Status()
		if b := s.Budgets[0]; b.Limit != d.limit || (b.Takeover != nil) != d.takeover {
			d.t.Fatalf("%s, version %s, has a limit of %v and the takeover %+v, want %v and takeover set: %v", n.Name, s.Version, b.Limit, b.Takeover, d.limit, d.takeover)
		}
	}
	d.checks++
	expectAdmitted(d.t, d.Fleet, "daily", "spent", nodes, 0)
	expectAdmitted(d.t, d.Fleet, "daily", "thief", nodes, 0)
	expectAdmitted(d.t, d.Fleet, "daily", fmt.Sprint("new", d.checks), 6, 3)
}

// upgrade also waits for the epoch that records the members' file.
func (d *deployed) upgrade() {
	d.t.Helper()
	before := d.Node("ams").Status().Epoch
	d.roll(present, d.Nodes()...)
	awaitFileRecord(d.Fleet, before)
	d.check()
}

// awaitFileRecord waits for the one epoch that upgraded members add when they first agree on their file, and returns it.
func awaitFileRecord(f *fleet.Fleet, before api.Epoch) (after api.Epoch) {
	for _, n := range f.Running() {
		f.Await(n.Name+" has recorded the file", func() bool {
			after = n.Status().Epoch
			return after.Version == before.Version+1 && after.Fingerprint == before.Fingerprint && after.Active
		})
	}
	return after
}

// flood checks that the nodes admit the limit, and no more.
func (d *deployed) flood() {
	d.t.Helper()
	load := d.Offer(fleet.Traffic{Rate: 60})
	load.AwaitRate(0.9 * d.limit)
	load.End()
	load.CheckBound(d.limit, d.limit/2+nodes)
}

func (d *deployed) wantStatus(code int, texts ...string) {
	d.t.Helper()
	for _, n := range d.Nodes() {
		out, got := n.Run("status")
		if got != code || slices.ContainsFunc(texts, func(text string) bool { return !fleet.HasText(out, text) }) {
			d.t.Fatalf("subak status at %s exits with %d, want %d and %q:\n%s", n.Name, got, code, texts, out)
		}
	}
}

func TestUpgradeAndRollbackWithCurrentFilesChangeNoLimit(t *testing.T) {
	old := lastRelease(t)
	d := newDeployed(t, old)
	d.upgrade()
	d.wantStatus(0)
	d.flood()
	d.roll(old.binary, d.Nodes()...)
	d.wantStatus(0)
	d.flood()
}

func TestUpgradeAndRollbackWithOlderFilesChangeNoLimit(t *testing.T) {
	old := lastRelease(t)
	d := newDeployed(t, old)
	d.applyAnotherLimit()
	d.upgrade()
	d.roll(old.binary, d.Nodes()...)
	d.flood()
}

func TestUpgradeWithOlderFilesAsksForAnEditAndDeploysIt(t *testing.T) {
	old := lastRelease(t)
	d := newDeployed(t, old)
	all := d.Nodes()
	d.applyAnotherLimit()
	d.upgrade()
	d.wantStatus(1, "not in force", "Update the file", "subak apply -f FILE --revert")

	for _, n := range all {
		n.Reload(d.Config)
		d.Await(n.Name+" has reloaded", func() bool { return !n.Status().Reload.Time.IsZero() })
	}
	d.flood()
	d.check()
	d.wantStatus(1, "not in force", "Update the file", "subak apply -f FILE --revert")

	d.Config = fmt.Sprintf(deployedFile, editedLimit)
	d.roll(present, all[:2]...)
	d.stop(all[2])
	all[2].Start(fleet.Options{Disk: true, Binary: present})
	d.limit, d.takeover = editedLimit, true
	awaitLimits(d.Fleet, d.limit, 3000)
	d.awaitReady()
	d.check()
	d.flood()
	d.wantStatus(0)

	d.roll(old.binary, all...)
	d.flood()
	d.wantStatus(0)
}
