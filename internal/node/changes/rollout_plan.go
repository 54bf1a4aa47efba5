package changes

import (
	"maps"

	"github.com/subak-io/subak/internal/model/epoch"
)

// rolloutPlan compares a program's code with the cluster's configuration.
type rolloutPlan struct {
	// deployed is the last Notes.Deployed that this node has seen. An epoch from an older release drops it.
	deployed epoch.Digests
	// serving means that the replica has started, and its additions have been in force. From then on, it stays
	// ready, and accepts that an operator removes a recorded limit.
	serving bool

	present, code *epoch.Document
	inCode        epoch.Digests
	sum           uint64          // of inCode
	next          *epoch.Document // present, with the code's additions
	missing       bool            // present lacks some of the additions
	early         bool            // next must be applied before the rollout ends
	guessed       bool            // next only adds a guess of who has made present differ from the code
	finished      bool
}

// update plans for present, which is the configuration that record asks for.
func (p *rolloutPlan) update(record *epoch.Record, present, code *epoch.Document) {
	p.present, p.code, p.inCode = present, code, code.Digests()
	p.sum = p.inCode.Sum()
	recorded := present.Notes.Deployed
	if recorded != nil {
		p.deployed = recorded
	}
	base := present.Clone()
	if base.Sizes == nil { // each node still uses those of its own code
		base = base.WithSizes(code.Sizes)
	}
	base.Notes.Deployed = p.deployed
	if p.deployed == nil {
		base.Notes.Deployed = record.AssumeDeployed(code)
	}
	if !p.serving {
		base.Notes.Deployed = base.DeployedToKeep(p.inCode)
	}
	p.next, p.missing = base.WithAdditions(code)
	p.finished = maps.Equal(recorded, p.inCode)
	// A new cluster must keep its first epoch until all of its nodes have bootstrapped.
	isNew := p.deployed == nil && maps.Equal(base.Digests(), p.inCode)
	p.early = p.missing || !isNew && !maps.Equal(recorded, p.next.Notes.Deployed)
	p.guessed = p.deployed == nil && !isNew && !p.missing
}
