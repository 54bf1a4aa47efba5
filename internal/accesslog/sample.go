package accesslog

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

const (
	// After a quiet time, the refusals of burstTime are logged at once.
	burstTime = 100 * time.Second
	// summaryAfter is the time from the first omitted refusal to the line that counts it.
	summaryAfter = 10 * time.Second
)

// sampler limits the rate of logged refusals, and counts the others. Each kind has its own rate, so
// that a flood of one kind hides no other. It is not safe for concurrent use.
//
// Classes of the same name in different budgets are one kind.
type sampler struct {
	interval time.Duration // between lines of one kind; 0 means no limit
	kinds    map[kind]*kindState
}

// kind consists of configured names and constants, so clients cannot add kinds. It leaves out the
// budget, because a flood at a thousand domains would otherwise write a thousand times as much.
type kind struct {
	listener, cause string
	class, keyClass string
	decision        Decision
}

type kindState struct {
	due     time.Time // when the next line may be written
	omitted int64     // since the last summary
}

// keeps reports whether e is to be logged, and otherwise counts it.
func (s *sampler) keeps(now time.Time, e *Entry) bool {
	k := kind{e.Listener, e.Cause, e.Class, e.KeyClass, e.Decision}
	earliest := now.Add(s.interval - burstTime)
	state := s.kinds[k]
	if state == nil {
		if s.kinds == nil {
			s.kinds = map[kind]*kindState{}
		}
		// An idle kind equals a new one. Evicting those keeps renamed classes from accumulating.
		maps.DeleteFunc(s.kinds, func(_ kind, old *kindState) bool { return old.omitted == 0 && old.due.Before(earliest) })
		state = &kindState{}
		s.kinds[k] = state
	}
	if state.due.Before(earliest) {
		state.due = earliest
	}
	if state.due.After(now) {
		state.omitted++
		return false
	}
	state.due = state.due.Add(s.interval)
	return true
}

// summarize returns an entry for each kind with refusals that were omitted since the last call.
func (s *sampler) summarize(now time.Time) (summaries []Entry) {
	for _, k := range slices.SortedFunc(maps.Keys(s.kinds), kind.compare) {
		if state := s.kinds[k]; state.omitted > 0 {
			summaries = append(summaries, Entry{
				Time: now, Listener: k.listener, Decision: k.decision, Cause: k.cause,
				Class: k.class, KeyClass: k.keyClass, Omitted: state.omitted,
			})
			state.omitted = 0
		}
	}
	return summaries
}

func (k kind) compare(other kind) int {
	return cmp.Or(cmp.Compare(k.listener, other.listener), cmp.Compare(k.cause, other.cause), cmp.Compare(k.decision, other.decision),
		cmp.Compare(k.class, other.class), cmp.Compare(k.keyClass, other.keyClass))
}
