package lineage

import "time"

// ObstacleKind is a reason why a group does not found a lineage yet.
type ObstacleKind uint8

// The obstacles, and what their names are.
const (
	NoObstacle   ObstacleKind = iota
	Waiting                   // the majority may come back
	Incompatible              // nodes with another mode, or of a release without one
	Absent                    // listed nodes that are not in the group
	Outnumbered               // addresses of a seed that are not in the group
	NoWitness                 // the witness has not answered
	PodsRun                   // pods that may run, and are not in the group
)

// Obstacle is what a group's leader waits for.
type Obstacle struct {
	Kind  ObstacleKind `msgpack:"k"`
	Names []string     `msgpack:"n"`
}

// Events is what has happened to a process.
type Events struct {
	Merges   int // it has yielded, and joined the winner
	Regroups int // it has founded a lineage with a group
	// RegroupedAt is the time of the last one. FromFile says that no epoch was known then.
	RegroupedAt int64
	FromFile    bool
	RecordsLost int   // the witness's record was damaged
	Err         error // why the last life could not begin
}

// Status is what operators see of an agent.
type Status struct {
	Events
	// Leader is that of the process's group, and "" if it is in none. Obstacle is what it waits for.
	Leader   string
	Obstacle Obstacle
	Pledged  bool
	Yielded  bool // it has stopped for another lineage
	Held     bool // it has not used its data directory, because the lineage may have been replaced
	// MetCluster says that it has had a sign of a running cluster, so it founds none by request.
	MetCluster bool
	// Rivals are the peers of other lineages.
	Rivals []string
	// WitnessErr is why requests to the witness have failed for WitnessFor.
	WitnessErr error
	WitnessFor time.Duration
}

// Status returns the present state.
func (a *Agent) Status(now int64) Status {
	s := Status{
		Events: a.events, Leader: a.group.leader, Obstacle: a.group.obstacle, Pledged: a.group.pledge != 0,
		Yielded: a.rival.yielded != 0, Held: a.retained.held, MetCluster: a.founder.met,
	}
	if n := a.neighbours.byName[s.Leader]; n != nil && n.Obstacle != nil {
		s.Obstacle = *n.Obstacle
	}
	if w := &a.witness; w.err != nil {
		s.WitnessErr, s.WitnessFor = w.err, time.Duration(now-w.failingFrom)
	}
	own := a.lineage()
	for _, p := range a.env.Peers {
		lineage := p.Lineage
		if n := a.neighbours.byName[p.Name]; n != nil {
			lineage = n.Lineage
		} else if p.HasAgent {
			continue // it does not answer, so it may have ended
		}
		if own != 0 && lineage != 0 && lineage != own {
			s.Rivals = append(s.Rivals, p.Name)
		}
	}
	return s
}
