package parts

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/subak-io/subak/internal/durable"
)

// gatherTimeout is how long Gather waits for the other nodes. It is shorter than the timeout of the
// CLI commands.
const gatherTimeout = 3500 * time.Millisecond

// Report describes how complete a month's total over all nodes is.
type Report struct {
	Nodes []Node // sorted by name
	// Since is the time of the first count, if that is known.
	Since time.Time
	// Gaps describe the counts that may be missing. The sum is complete if Gaps is empty.
	Gaps []string
	// Missing has the time of each gap.
	Missing []Interval
}

func (r *Report) addGap(during Interval, cause string) {
	r.Gaps, r.Missing = append(r.Gaps, cause), append(r.Missing, during)
}

// Node describes how completely a sum includes one node's counts.
type Node struct {
	Name  string
	State State
	Until time.Time // for a node that has stopped, crashed or not responded: the time up to which its counts are included
}

// State is the state of a node in a report.
type State string

// The states, as the admin API names them. A sum includes all counts of a node that is Current or
// Stopped.
const (
	Current State = "current" // the node responded
	Stopped State = "stopped" // the node shut down cleanly
	Crashed State = "crashed" // the node crashed and has restarted
	Old     State = "old"     // the node did not respond, so an earlier copy of its counts is used
	Missing State = "missing" // the node did not respond, and no copy of its counts exists
)

// Query selects the month for [Replicator.Gather], and supplies the words for its report.
type Query struct {
	Month string
	// Roster lists the members, which are expected to respond. It is nil until this node has joined
	// its cluster.
	Roster []string
	// Items names what is counted, such as "calls", and Escape makes the name of a node safe to show.
	Items  string
	Escape func(string) string
}

// Gather fetches the newest counts of a month from all nodes, and calls visit with the encoded
// counts of each process.
func (r *Replicator) Gather(ctx context.Context, q Query, visit func(body []byte)) (Report, error) {
	ctx, cancel := context.WithTimeout(ctx, gatherTimeout)
	defer cancel()
	b := r.store
	b.Seal(time.Now())
	s := survey{Query: q, running: r.cluster.Peers(), open: map[string]uint64{}}
	var foreign []string
	if r.cluster.Foreign != nil {
		foreign = r.cluster.Foreign()
	}
	first, _ := time.Parse(monthLayout, q.Month)
	before, after := first.AddDate(0, -1, 0).Format(monthLayout), first.AddDate(0, 1, 0).Format(monthLayout)
	var mu sync.Mutex
	var all sync.WaitGroup
	for _, peer := range s.running {
		all.Go(func() {
			x := r.exchange(ctx, peer, q.Month, true, s.running)
			if x == nil {
				return
			}
			if x.Failed {
				mu.Lock()
				defer mu.Unlock()
				s.damaged = append(s.damaged, x.Last.known()...)
				return
			}
			for _, month := range x.Differing(time.Now()) {
				if month == before || month == after { // their parts can show a crash, or replace an estimate
					r.exchange(ctx, peer, month, false, s.running)
				}
			}
			mu.Lock()
			defer mu.Unlock()
			s.open[peer], s.damaged = x.Last.Open, append(s.damaged, x.Last.Damaged...)
		})
	}
	all.Wait()
	s.open[b.cfg.Node] = b.Open()
	read, err := b.Read(b.Heads(q.Month), visit)
	if err != nil {
		return Report{}, fmt.Errorf("read %s: %w", r.cfg.Noun, err)
	}
	damaged, full := b.storage.lacks(q.Month)
	s.damaged = append(s.damaged, damaged...)
	start, end := b.Window(q.Month)
	s.before = b.Heads(before)
	report := s.check(read)
	if q.Roster == nil {
		report.addGap(Interval{}, "this node has not joined its cluster yet; ask again once it is ready")
	}
	if len(foreign) > 0 {
		report.addGap(Interval{}, fmt.Sprintf("%s runs in a separate cluster of the same name: its %s are missing until the two have merged", q.Escape(foreign[0]), q.Items))
	}
	if full {
		report.addGap(Interval{}, "nodes have started so often in this month that some of their counts exceeded the storage limit")
	}
	if oldest := b.Oldest(time.Now()); q.Month < oldest {
		report.addGap(Interval{}, fmt.Sprintf("this node keeps no month before %s", oldest))
	}
	// Include losses that an operator has accepted, since the counts are still missing. A lost
	// log of gaps may have listed any.
	for _, g := range slices.Concat(r.cfg.Gaps.List(r.cfg.Name), r.cfg.Gaps.List(durable.GapLog)) {
		if g.From.Before(end) && !g.To.Before(start) {
			report.addGap(Interval{g.From, g.To}, g.Cause)
		}
	}
	for i, during := range report.Missing {
		report.Missing[i] = during.within(b.SoFar(time.Now(), q.Month))
	}
	return report, nil
}

// survey holds the results of querying all nodes for one month.
type survey struct {
	Query
	running []string
	open    map[string]uint64 // for each node that responded: the ID of its open part, or 0
	damaged []uint64          // the parts whose files any node has lost, or has failed to send
	before  []Head            // the parts of the month before
}

// check determines, for each node, whether the stored counts that were read include everything that
// the node has counted.
func (s *survey) check(read []Head) (r Report) {
	byNode, lost := map[string][]Head{}, map[uint64]bool{}
	for _, name := range slices.Concat(s.Roster, s.running, slices.Collect(maps.Keys(s.open))) {
		byNode[name] = nil
	}
	for _, id := range s.damaged {
		lost[id] = true
	}
	for _, h := range read {
		delete(lost, h.ID)
		if h.Imported {
			continue
		}
		byNode[h.Node] = append(byNode[h.Node], h)
		if from := time.UnixMilli(h.From).UTC(); !h.Empty && (r.Since.IsZero() || from.Before(r.Since)) {
			r.Since = from
		}
	}
	// Detect a process that was cut off before this month began and then crashed. No peer has any
	// of its counts for this month. The only evidence is that its node's last counts of the
	// previous month were never finalized (closed).
	last := map[string]Head{}
	for _, h := range s.before {
		if !h.Imported && h.Until >= last[h.Node].Until {
			last[h.Node] = h
		}
	}
	for name, h := range last {
		if _, known := byNode[name]; known && !h.Closed {
			byNode[name] = append(byNode[name], h)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(byNode)) {
		s.checkNode(&r, name, byNode[name])
	}
	if len(lost) > 0 {
		r.addGap(Interval{}, fmt.Sprintf("%d of the files of %s are missing or damaged, and no node that has answered has a copy", len(lost), s.Month))
	}
	return r
}

func (s *survey) checkNode(r *Report, name string, parts []Head) {
	slices.SortFunc(parts, func(a, b Head) int { return cmp.Compare(a.Until, b.Until) })
	open, answered := s.open[name]
	node := Node{Name: s.Escape(name), State: Current}
	for i, h := range parts {
		until := time.UnixMilli(h.Until).UTC().Truncate(time.Second)
		moment, lost := until.Format(time.DateTime+" MST"), Interval{From: until}
		switch last := i == len(parts)-1; {
		case !answered && last && h.Closed && !slices.Contains(s.running, name):
			if node.State == Current {
				node.State, node.Until = Stopped, until
			}
		case !answered && last:
			node.State, node.Until = Old, until
			r.addGap(lost, fmt.Sprintf("%s does not answer, and a copy stands in: any %s that it had after %s are missing", node.Name, s.Items, moment))
		case !h.Closed && h.ID != open:
			node.State, node.Until = Crashed, until
			if !last && parts[i+1].From > h.Until {
				lost.To = time.UnixMilli(parts[i+1].From) // the node's next process was running by then
			}
			r.addGap(lost, fmt.Sprintf("%s has crashed: any %s that it had between %s and the crash are missing", node.Name, s.Items, moment))
		}
	}
	if !answered && len(parts) == 0 {
		node.State = Missing
		r.addGap(Interval{}, fmt.Sprintf("%s does not answer, and there is no copy: any %s that it had are missing", node.Name, s.Items))
	}
	r.Nodes = append(r.Nodes, node)
}
