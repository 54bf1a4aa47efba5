package snapshot

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/durable"
)

// nodeState is a node's response to a survey, which queries all nodes for the status of their
// durable state.
type nodeState struct {
	Since int64                `msgpack:"s"` // Unix milliseconds
	Kinds map[string]kindState `msgpack:"k"`
	// Restoring is true while the node is restoring the checkpoint from the Secret.
	Restoring bool `msgpack:"r"`
}

type kindState struct {
	Until      int64 `msgpack:"u"` // Unix milliseconds, or 0 if the kind has no facts
	CatchingUp bool  `msgpack:"c"`
	// The remaining fields are those of [durable.Placement].
	Holders uint64 `msgpack:"h"`
	Version int64  `msgpack:"v"`
	Moving  bool   `msgpack:"m"`
}

func (s *Service) serveSurvey(context.Context, struct{}) (nodeState, error) {
	state := nodeState{Since: s.cfg.Driver.Since().UnixMilli(), Kinds: map[string]kindState{}, Restoring: s.restoring.Load()}
	for _, k := range s.cfg.Driver.Kinds() {
		p := k.Progress()
		x := kindState{CatchingUp: p.Waiting != ""}
		if !p.Until.IsZero() {
			x.Until = p.Until.UnixMilli()
		}
		if sharded, ok := k.(durable.Sharded); ok {
			at := sharded.Placement()
			x.Holders = at.Holders
			x.Version = at.Version
			x.Moving = at.Moving
		}
		state.Kinds[k.Describe().Name] = x
	}
	return state, nil
}

// survey holds the state of the nodes that responded, by name.
type survey map[string]nodeState

func (s survey) nodes() []string { return slices.Sorted(maps.Keys(s)) }

// since returns when the cluster's durable state was first created.
func (s survey) since() (earliest time.Time) {
	for _, state := range s {
		if t := time.UnixMilli(state.Since).UTC(); earliest.IsZero() || t.Before(earliest) {
			earliest = t
		}
	}
	return earliest
}

// until returns when the last data of a kind expires at any node, or zero if there is no such data.
func (s survey) until(kind string) (latest time.Time) {
	for _, state := range s {
		if ms := state.Kinds[kind].Until; ms > 0 && time.UnixMilli(ms).After(latest) {
			latest = time.UnixMilli(min(ms, durable.Forever.UnixMilli())).UTC()
		}
	}
	return latest
}

func (s survey) catchingUp(kind string) []string {
	return slices.DeleteFunc(s.nodes(), func(node string) bool { return !s[node].Kinds[kind].CatchingUp })
}

// settled reports whether all nodes agree on which node owns which data of a kind, and no data is
// still being transferred.
func (s survey) settled(kind string) bool {
	views := map[uint64]bool{}
	for _, state := range s {
		k := state.Kinds[kind]
		views[k.Holders] = true
		if k.Moving || k.CatchingUp {
			return false
		}
	}
	return len(views) <= 1
}

// reassigned reports whether, according to any node, the data of a kind was assigned to different
// nodes between the surveys s and later.
func (s survey) reassigned(later survey, kind string) bool {
	for node, state := range later {
		if before, now := s[node].Kinds[kind], state.Kinds[kind]; before.Holders != now.Holders || before.Version != now.Version {
			return true
		}
	}
	return false
}

// participants tracks which nodes take part in one save or restore. It is not safe for concurrent use.
type participants struct {
	service *Service
	members []string          // every node that was in the roster during any survey
	absent  map[string]string // why each absent node failed; such a node is not called again
	latest  survey            // the latest survey, without the absent nodes
}

func (s *Service) findParticipants(ctx context.Context) (*participants, error) {
	if s.cfg.Members() == nil {
		return nil, errNotJoined
	}
	p := &participants{service: s, absent: map[string]string{}}
	return p, p.survey(ctx)
}

// survey queries all nodes for their state. It fails only if ctx has ended.
func (p *participants) survey(ctx context.Context) error {
	cfg := &p.service.cfg
	roster := cfg.Members()
	p.members = union(p.members, roster)
	nodes := slices.DeleteFunc(union(roster, cfg.Live(), []string{cfg.Node}), func(node string) bool { return p.absent[node] != "" })
	states, errs := make([]nodeState, len(nodes)), make([]error, len(nodes))
	inParallel(nodes, len(nodes), func(i int, node string) {
		states[i], errs[i] = call[nodeState](ctx, p.service, node, surveyMethod, pack(struct{}{}))
	})
	p.latest = survey{}
	for i, node := range nodes {
		p.latest[node] = states[i]
		if errs[i] != nil {
			p.drop(node, errs[i])
		}
	}
	return ctx.Err()
}

// drop excludes a node from the rest of the save or restore.
func (p *participants) drop(node string, err error) {
	p.absent[node] = causeOf(err)
	delete(p.latest, node)
}

// absentMembers returns the absent nodes that are roster members, and so should hold state.
func (p *participants) absentMembers() []string {
	return slices.DeleteFunc(slices.Clone(p.members), func(node string) bool { return p.absent[node] == "" })
}
