//go:build upgrade

package upgrade

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/testbed/fleet"
)

// These tests check snapshots, losses and archived months.

func TestUpgradeRestoresKeyCountsOverridesAndBillsFromASnapshot(t *testing.T) {
	old := lastRelease(t)
	g := newGateway(t, listed)
	g.startListed(old.binary, first...)
	g.setOverrides()
	for _, binary := range []string{present, old.binary} {
		g.spend()
		g.checkState()
		bySnapshot(g, binary)
		g.checkState()
	}
}

func TestUpgradeRestoresAllowancesAndUsageFromASnapshot(t *testing.T) {
	old := lastRelease(t)
	g, admitted := &gateway{Fleet: newFleet(t, listed), t: t}, tally{}
	g.startListed(old.binary, first...)
	for _, binary := range []string{present, old.binary} {
		for _, tenant := range allTenants {
			admitted.spend(g.Fleet, tenant, 12)
		}
		awaitCounted(t, g.Fleet, admitted["trial"])
		g.awaitUsage(admitted)
		bySnapshot(g, binary)
		awaitCounted(t, g.Fleet, admitted["trial"])
		g.awaitUsage(admitted)
	}
	admitted.spendAll(t, g.Fleet)
}

// awaitUsage is like awaitClusterUsage, but accepts totals that a restore has marked as incomplete.
func (g *gateway) awaitUsage(admitted tally) {
	g.t.Helper()
	g.Await(fmt.Sprint("the usage is ", admitted), func() bool {
		all, err := g.Running()[0].Admin.Usage(g.t.Context(), "")
		return err == nil && all.Tenants != nil && maps.Equal(usedByName(all.Tenants), admitted)
	})
}

// losses describes each loss that a node lists.
func losses(t *testing.T, n *fleet.Node) (all []string) {
	list, err := n.Admin.Losses(t.Context())
	must(t, err)
	for _, l := range list.Losses {
		all = append(all, fmt.Sprintln(l.ID, l.Kind, l.State, l.From.Unix(), l.To.Unix(), l.Expires.Unix(), l.Cause))
	}
	return all
}

// A version that dropped a loss would call a bill or an export complete although it is not.
func TestUpgradeKeepsOpenAndAcceptedLosses(t *testing.T) {
	old := lastRelease(t)
	byEachTransfer(t, func(t *testing.T, by transfer) {
		g := newGateway(t, listed)
		g.fill(old)
		bySnapshot(g, old.binary) // reports a loss for each kind of state
		for _, binary := range []string{present, old.binary} {
			ams := g.Node("ams")
			open := slices.DeleteFunc(losses(t, ams), func(l string) bool { return strings.Fields(l)[2] != api.LossOpen })
			if len(open) < 2 {
				t.Fatalf("the open losses are %q, want one to accept and one to keep", open)
			}
			ams.MustRun("loss", "accept", strings.Fields(open[0])[0])
			want := losses(t, ams)
			g.checkLosses(want)
			by(g, binary)
			g.checkLosses(want)
		}
	})
}

func (g *gateway) checkLosses(want []string) {
	g.t.Helper()
	for _, n := range g.Running() {
		var got []string
		eventually(func() bool { got = losses(g.t, n); return subset(want, got) })
		if !subset(want, got) {
			g.t.Fatalf("%s, version %s, lists the losses\n%s\nwant\n%s", n.Name, n.Status().Version, got, want)
		}
	}
}

// The release archives the counts, so this tree finds last month only if it derives the same IDs for
// the archived counts and for the flags of their month.
func TestUpgradeKeepsTheArchiveOfLastMonth(t *testing.T) {
	old := lastRelease(t)
	byEachTransfer(t, func(t *testing.T, by transfer) {
		g := newTwoMonths(t, old)
		for _, binary := range []string{present, old.binary} {
			by(g, binary)
			g.checkMonths(17, 5)
		}
	})
}

// newTwoMonths starts a cluster in which the key customer has used 17 requests last month, and 5 this month.
func newTwoMonths(t *testing.T, old release) *gateway {
	began := time.Now().UTC().Truncate(24*time.Hour).AddDate(0, 0, -10) // no month ends during the test
	began = began.AddDate(0, 0, min(0, 28-began.Day()))
	g := &gateway{Fleet: fleet.New(t, fmt.Sprintf("cluster: {first_day: %d}\n", began.Day())+listed+monthlyLimits), t: t}
	spend := func(requests int) {
		expectAdmitted(t, g.Fleet, "plain", "customer", requests, requests)
		expectAdmitted(t, g.Fleet, "strict", "customer", requests, requests)
	}
	g.startListed(old.binary, first...)
	spend(17)
	nodes := g.Running()
	g.stop(nodes...)
	for _, n := range nodes {
		for _, name := range []string{"counts", "counts.vote"} { // the second has a copy of the strict counts
			backdateCounts(t, filepath.Join(n.DataDir, "keys", name), began.AddDate(0, 1, 0).Sub(began))
		}
	}
	g.startListed(old.binary)
	spend(5)
	g.checkMonths(17, 5)
	return g
}

// backdateCounts makes the counts in a file of a stopped node look older, because a test can neither
// wait for a month to end nor set one process's clock. Each block of counts has a length, a CRC-32,
// and then the time of the save in milliseconds.
func backdateCounts(t *testing.T, path string, by time.Duration) {
	t.Helper()
	const versionLine = "subak key counts 1\n"
	file, le := []byte(read(t, path)), binary.LittleEndian
	_, blocks, found := bytes.Cut(file, []byte(versionLine))
	if !found {
		t.Fatalf("%s lacks the line %q", path, versionLine)
	}
	for len(blocks) > 0 {
		body := blocks[8:][:le.Uint32(blocks)]
		le.PutUint64(body, le.Uint64(body)-uint64(by.Milliseconds()))
		le.PutUint32(blocks[4:], crc32.ChecksumIEEE(body))
		blocks = blocks[8+len(body):]
	}
	must(t, os.WriteFile(path, file, 0o600))
}

// checkMonths fails unless every node exports these amounts for the key customer, and calls that of
// last month exact. A restore makes this month's inexact.
func (g *gateway) checkMonths(last, this int64) {
	g.t.Helper()
	for _, n := range g.Running() {
		for _, limit := range []string{"plain", "strict"} {
			for month, want := range map[string]int64{"last": last, "this": this} {
				var got api.KeyUsage
				var err error
				right := func() bool {
					return err == nil && got.Keys[0].AtLeast == want && (got.Keys[0].Used != nil || g.restored && month == "this")
				}
				eventually(func() bool {
					got, err = n.Admin.KeyUsage(g.t.Context(), api.KeyUsageRequest{Name: limit, Month: month, Keys: []string{"customer"}}, func(int, int) {})
					return right()
				})
				if !right() {
					g.t.Fatalf("%s, version %s, exports %+v (%v) for %s month under %s, want %d", n.Name, n.Status().Version, got, err, month, limit, want)
				}
			}
		}
	}
}
