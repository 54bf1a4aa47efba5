package api

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/base/protocol"
)

// Describe fills in the members' Note fields and DroppedWords.
// live is the age above which a peer's last gossip message is ignored.
func (s *Status) Describe(live time.Duration) {
	for i := range s.Members {
		m := &s.Members[i]
		m.Note = cmp.Or(m.Note, m.note(live))
	}
	if s.DroppedWords == nil {
		s.DroppedWords = droppedWords(s.Dropped)
	}
}

// note describes the member's problem, to complete "NAME is ...". It is empty for a healthy member.
func (m *Member) note(live time.Duration) string {
	switch cause := m.Absence(live); {
	case m.Refused != "":
		return "not accepted: " + refusedWords(m.Refused)
	case cause == CauseUnheard && m.Gossip == "alive":
		return "reachable, but has sent no data yet"
	case cause != "":
		state, _ := cause.phrases()
		return state
	case !m.Listed && (m.Gossip == "dead" || m.Gossip == "left"):
		return "gone, and not in the list of nodes"
	case m.Provisional:
		return "starting, and asking for the cluster's configuration"
	case !m.Listed:
		return "not in the list of nodes, so it gets no share"
	case m.Clock != nil && m.Clock.Verdict != "within":
		return "excluded from lending: its clock runs too " + m.Clock.Verdict
	}
	return ""
}

func refusedWords(reason string) string {
	switch reason {
	case "fingerprint":
		return "it and this node had different first starts, so they were bootstrapped as two clusters; if they do not merge, save a snapshot of the wrong one, and restart it with a new data directory and without --bootstrap"
	case "outdated":
		return protocol.OutdatedAdvice
	case "meta":
		return "it is not a Subak node, or runs an incompatible version"
	case "name":
		return "its name is not valid"
	case "table_full":
		return "this node has too many peers already"
	}
	return reason
}

// droppedWords describes the dropped-message counters, merging those with the same meaning for an
// operator, largest first.
func droppedWords(dropped map[string]uint64) (lines []string) {
	sums := map[string]uint64{}
	for reason, n := range dropped {
		if n > 0 {
			sums[dropMeaning(reason)] += n
		}
	}
	order := func(a, b string) int { return cmp.Or(cmp.Compare(sums[b], sums[a]), cmp.Compare(a, b)) }
	for _, meaning := range slices.SortedFunc(maps.Keys(sums), order) {
		times := NumberWords(float64(sums[meaning])) + " times"
		if sums[meaning] == 1 {
			times = "once"
		}
		lines = append(lines, times+" "+meaning)
	}
	return lines
}

func dropMeaning(reason string) string {
	switch reason {
	case "not_sent", "unknown_vector", "unknown_epoch", "lost_base", "stale", "below_floor", "provisional", "epoch_on_trial":
		return "a message between nodes was skipped (normal around starts, changes and packet loss)"
	case "row_by_stream":
		return "a message was too long for UDP and went by TCP (slower, nothing is lost)"
	case "state_not_saved", "unsaved", "epoch_put_off":
		return "work was delayed because cluster.data_dir could not be written"
	case "own_name_higher", "no_new_life":
		return "another process was seen using this node's name"
	case "memory_outdated":
		return "cluster.data_dir contained an old copy of the state"
	case "foreign_root":
		return "a message from another cluster was ignored"
	case "format", "epoch_newer":
		return "a message from an incompatible version was ignored (run one version on all nodes)"
	case "epoch_refused":
		return "a peer sent a configuration that this node cannot use"
	case "too_large", "row_too_large", "state_too_large", "epoch_too_large":
		return "a message was over the size limit (too many budgets or nodes)"
	case "roster_not_changed":
		return "an automatic change of the roster had to wait"
	case "demand_overflow":
		return "demand was too large to add up, and shares stayed as they were"
	case "panic":
		return "a message hit a bug in Subak (please report it with the log)"
	}
	return "a message could not be used (" + strings.ReplaceAll(reason, "_", " ") + ")"
}

// Term is gossip.term of the node.
func (s *Status) Term() time.Duration { return time.Duration(s.TermMillis * float64(time.Millisecond)) }

// FixGossipKey is the advice for nodes that have no gossip key in common.
const FixGossipKey = "copy the cluster's present gossip keys (gossip.key_file) to the node that lacks them, and reload it"

// StartedEmptyWords explains [Status].StartedEmpty.
const StartedEmptyWords = "the cluster started empty, because no node had stored state; unless this is its first start, " +
	"stop the nodes and check that their data directories are mounted"
