//go:build upgrade

package upgrade

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/testbed/fleet"
)

const (
	withoutException = "key_limits: [{name: site, per: {client: true}, limit: 1/month}]\n"
	withException    = "key_limits: [{name: site, per: {client: true}, limit: 1/month, match: {except: {path: /poll}}}]\n"
)

func TestUpgradeNamesTheNodeThatCannotApplyAnException(t *testing.T) {
	between(t, v080, v080, func(t *testing.T, old release) {
		g := newSite(t, old.binary, withoutException)
		g.wantServed(pageRequest{path: "/"}, 1)
		g.upgradeBeside(withException, func() { g.wantRefused(pageRequest{path: "/"}) })
		g.wantServed(pageRequest{path: "/poll"}, 6)
		g.wantRefused(pageRequest{path: "/"})

		t.Log("the rollback that the manual describes")
		g.changeKeyLimits(withoutException)
		byDisks(g, old.binary)
		g.wantRefused(pageRequest{path: "/poll"})
	})
}

const (
	tokenBucket     = "key_limits: [{name: site, per: {client: true}, limit: 3/24h, burst: 3}]\n"
	conservedBucket = "key_limits: [{name: site, per: {client: true}, limit: 3/24h, burst: 3, conserved: true}]\n"
)

func TestAKeyKeepsItsCountWhenItsLimitIsConservedInAnUpgradeAndNoLongerInARollback(t *testing.T) {
	between(t, v080, v080, func(t *testing.T, old release) {
		g := newSite(t, old.binary, tokenBucket)
		before, during, after := pageRequest{path: "/", client: "192.0.2.1"}, pageRequest{path: "/", client: "192.0.2.2"}, pageRequest{path: "/", client: "192.0.2.3"}
		g.wantServed(before, 3)
		g.upgradeBeside(conservedBucket, func() { g.wantRefused(before) })
		g.wantRefused(before)
		g.wantServed(during, 3)

		t.Log("the rollback that the manual describes")
		g.changeKeyLimits(tokenBucket)
		byDisks(g, old.binary)
		g.wantRefused(before)
		g.wantRefused(during)
		g.wantServed(after, 3)
	})
}

// v0.9.0 announces its stop without updating the record, which would then let this version use a part twice.
func TestARollbackLeavesNoRecordOfParts(t *testing.T) {
	between(t, v090, v090, func(t *testing.T, old release) {
		g := newSite(t, present, conservedBucket)
		sin := g.Node("sin")
		hasRecord := func() bool {
			_, err := os.Stat(filepath.Join(sin.DataDir, "keys", "counts.parts"))
			return err == nil
		}
		g.Await("the node has saved that it has its part", hasRecord)
		sin.Kill() // a graceful stop would delete the record
		sin.Start(fleet.Options{Disk: true, Binary: old.binary})
		g.awaitReady()
		if hasRecord() {
			t.Error("the older release has left the record")
		}
		client := pageRequest{path: "/", client: "192.0.2.1"}
		g.wantServed(client, 3)
		g.wantRefused(client)
	})
}

// upgradeBeside upgrades two nodes, applies key limits that the third cannot adopt, and upgrades the third.
// It calls meanwhile while the change waits for that node.
func (g *gateway) upgradeBeside(limits string, meanwhile func()) {
	ams, fra, sin := g.Node("ams"), g.Node("fra"), g.Node("sin")
	upgrade := func(n *fleet.Node) {
		g.stop(n)
		n.Start(fleet.Options{Disk: true, Binary: present})
		g.awaitReady()
	}
	upgrade(ams)
	upgrade(fra)
	_, err := ams.Admin.Change(g.t.Context(), api.ChangeRequest{File: limits})
	must(g.t, err)
	g.Await("subak change names the old node", func() bool {
		out, _ := ams.Run("change")
		return strings.Contains(out, "sin: has not adopted it yet; if that lasts and it runs v0.8.0 or earlier, upgrade it")
	})
	meanwhile()
	upgrade(sin)
	for _, n := range g.Running() {
		g.Await(n.Name+" has the change", func() bool { e := n.Status().Epoch; return e.Active && e.Version == ams.Status().Epoch.Version })
	}
}
