package lineage

import "time"

// ObstacleKind is a reason why a group of processes cannot yet bootstrap a new lineage.
type ObstacleKind uint8

// The kinds of obstacle. The comments say what Obstacle.Names lists.
const (
	NoObstacle   ObstacleKind = iota
	Waiting                   // no names: the majority may still come back
	Incompatible              // nodes with a different Mode, or outdated ones
	Absent                    // nodes of the static list that are not in the group
	Outnumbered               // addresses that a seed name resolves to, and that are not in the group
	NoWitness                 // no names: the witness has not responded
	PodsRun                   // pods that may be running, and are not in the group
	NotEmpty                  // at a first start, nodes that have another file, have had state, or have met a cluster
)

// Obstacle says what the processes that have lost their majority are waiting for, before they can
// bootstrap a new cluster.
type Obstacle struct {
	Kind  ObstacleKind `msgpack:"k"`
	Names []string     `msgpack:"n"`
}

// Events counts the lineage changes and errors of a process.
type Events struct {
	Merges   int // times that the process yielded and joined the winning lineage
	Regroups int // times that the process bootstrapped a lineage with a group
	// RegroupedAt is the time at which the processes last bootstrapped a new cluster after losing
	// their majority. FromFile means that no epoch was known then, so the configuration file was
	// used.
	RegroupedAt int64
	FromFile    bool
	// StartedEmpty means that the process has bootstrapped its lineage because all listed nodes lacked state.
	StartedEmpty bool
	RecordsLost  int   // times that the witness's record was found corrupt
	Err          error // why the last incarnation could not start
}

// Status is the state of an agent, for operators.
type Status struct {
	Events
	// Leader is the leader of the process's regrouping, or "" if there is none. Obstacle is what
	// the leader is waiting for.
	Leader     string
	Obstacle   Obstacle
	Pledged    bool
	Yielded    bool // the process has stopped in order to join another lineage
	DiskUnused bool // the process has not used its data directory, because that lineage may have been replaced
	// Regrouping means that nothing but time keeps the process from serving in a new lineage. It lasts until
	// the processes of the group have had time to join that lineage.
	Regrouping bool
	// FirstStart means that the process will bootstrap a lineage once all listed nodes run like it.
	FirstStart bool
	// MetCluster means that the process has seen a running cluster, so it ignores a request to
	// bootstrap one.
	MetCluster bool
	// Rivals are the peers of other lineages.
	Rivals []string
	// WitnessErr is the error with which requests to the Kubernetes API (the witness) currently
	// fail. WitnessFor is how long they have been failing.
	WitnessErr error
	WitnessFor time.Duration
}

// Status returns the present state.
func (a *Agent) Status(now int64) Status {
	s := Status{
		Events: a.events, Leader: a.group.leader, Obstacle: a.group.obstacle, Pledged: a.group.pledge != 0,
		Yielded: a.rival.yielded != 0, DiskUnused: a.retained.unused, MetCluster: a.founder.met, FirstStart: a.emptyFile() != 0,
	}
	if n := a.neighbours.byName[s.Leader]; n != nil && n.Obstacle != nil {
		s.Obstacle = *n.Obstacle
	}
	awaitsWitness := s.Obstacle.Kind == NoWitness && a.witness.err == nil // no response yet, but no error either
	unhindered := s.Obstacle.Kind == NoObstacle || s.Obstacle.Kind == Waiting || awaitsWitness
	inGroup := a.cfg.Mode != Refuse && (s.Leader != "" || s.Pledged)
	justRegrouped := s.Regroups > 0 && now-s.RegroupedAt < inviteTerms*int64(a.cfg.Term)
	s.Regrouping = inGroup && unhindered || justRegrouped
	if w := &a.witness; w.err != nil {
		s.WitnessErr, s.WitnessFor = w.err, time.Duration(now-w.failingFrom)
	}
	own := a.lineage()
	for _, p := range a.env.Peers {
		n := a.neighbours.byName[p.Name] // nil for a peer that does not respond, and may have exited
		if n != nil && own != 0 && n.Lineage != 0 && n.Lineage != own {
			s.Rivals = append(s.Rivals, p.Name)
		}
	}
	return s
}
