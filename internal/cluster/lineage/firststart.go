package lineage

import (
	"slices"

	"github.com/subak-io/subak/internal/model/epoch"
)

// If every node of a static list runs without state, none of them can have a base in an earlier lineage. They then
// bootstrap one without being asked, by the steps of regroup.go (rule "all-empty"). Each process first waits as a
// founder does, so that it finds an earlier cluster that still runs.

// firstStart caches the hash of the process's file.
type firstStart struct {
	file *epoch.Document
	hash uint64
}

// emptyFile returns the hash of the process's file if the process may be part of a first start, and otherwise 0.
func (a *Agent) emptyFile() uint64 {
	//mutant:all-empty set false
	hasHistory := a.retained.state != nil || a.founder.met || a.env.HadState
	if a.cfg.Mode != Refuse || a.process.Core() != nil || hasHistory {
		return 0
	}
	if file := a.cfg.File(); file != a.first.file {
		a.first = firstStart{file: file}
		if file.Auto == nil && len(file.Nodes) > 1 {
			a.first.hash = epoch.FileOf(file.Clone()).Content
		}
	}
	return a.first.hash
}

// mayGroup reports whether the process takes part in bootstrapping a lineage with its peers.
func (a *Agent) mayGroup() bool { return a.cfg.Mode != Refuse || a.emptyFile() != 0 }

// firstStartObstacle is like [Agent.obstacle], in mode Refuse.
func (a *Agent) firstStartObstacle(now int64, peers []*neighbour) Obstacle {
	var differing []string
	for _, n := range peers {
		if n.EmptyFile != a.emptyFile() {
			differing = append(differing, n.Name)
		}
	}
	switch absent := a.absent(a.cfg.File(), peers); {
	case differing != nil:
		return Obstacle{NotEmpty, differing}
	case absent != nil:
		return Obstacle{Absent, absent}
	case !a.hasWaited(now), slices.ContainsFunc(peers, func(n *neighbour) bool { return !n.Waited }):
		return Obstacle{Kind: Waiting}
	}
	return Obstacle{}
}
