package lineage

import (
	"slices"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/model/epoch"
)

// minFounderWait is the minimum time for which a process waits for an existing cluster to contact
// it before it bootstraps one. It is three times the longest interval at which peers retry an
// unreachable seed.
const minFounderWait = 6 * time.Second

// founder records whether the process has seen an existing cluster since it started.
type founder struct {
	since int64
	met   bool // the process has seen a running cluster
}

func (f *founder) observe(env *Environment) {
	f.met = f.met || env.SawPacket || slices.ContainsFunc(env.Peers, func(p Peer) bool { return p.Lineage != 0 })
}

// foundIfRequested bootstraps a cluster at the operator's request. The request may be left over
// from an earlier start, so a cluster may already exist. The process therefore first waits long
// enough for an existing cluster to contact it, and for the loans of a previous incarnation to
// expire (rule "founder-waits").
func (a *Agent) foundIfRequested(now int64) {
	if !a.env.Founder || a.env.Leaving || a.cfg.Mode == Witness || a.process.Core() != nil || a.retained.state != nil || a.group.pledge != 0 {
		return
	}
	//mutant:founder-waits set false
	if a.founder.met || !a.hasWaited(now) {
		return
	}
	s, err := a.firstEpoch(a.cfg.File().Clone(), nil)
	if err == nil {
		err = a.begin(now, s)
	}
	a.events.Err = err
}

func (a *Agent) hasWaited(now int64) bool {
	return now-a.founder.since >= int64(max(a.cfg.Term*3/2, minFounderWait))
}

// firstEpoch returns the start of a new lineage.
func (a *Agent) firstEpoch(doc *epoch.Document, former *epoch.Record) (Start, error) {
	dir := ledger.NewDirectory()
	//mutant:fresh-lineage set 1 at 1
	nonce := max(a.cfg.Random(), 1)
	r, err := epoch.Found(doc, nonce, former, dir)
	return Start{Record: r, Directory: dir, Bootstrap: true}, err
}
