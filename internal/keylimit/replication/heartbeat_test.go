package replication

import (
	"fmt"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/wire"
)

// hearing is a node whose peers send it only hellos.
type hearing struct {
	*Core
	names []string
	now   int64
	sent  int
}

func newHearing(nodes int) *hearing {
	h := &hearing{now: int64(time.Hour)}
	for i := range nodes {
		h.names = append(h.names, fmt.Sprint("n", i))
	}
	h.Core = New(Config{Name: "n0", Incarnation: 1, Slots: 8, Send: func(string, []byte) { h.sent++ }}, h.now, h.names)
	return h
}

func (h *hearing) hear(from string, state wire.State, seq uint64) (needsTurn bool) {
	head, items := wire.NewWriter(), wire.NewWriter()
	h.now++
	(&wire.Header{From: 2, To: 1, Stamp: h.now, Echo: h.now - 1, Seq: seq, Floor: seq}).Code(head)
	announcement := wire.Announcement()
	announcement.Code(items.Begin(wire.KindLeaseReport))
	(&wire.Hello{State: state}).Code(items.Begin(wire.KindHello))
	return h.Receive(h.now, from, append(head.Take(), items.Take()...))
}

func TestOnlyAnUnchangedHeartbeatNeedsNoTurn(t *testing.T) {
	h := newHearing(2)
	for _, step := range []struct {
		name  string
		state wire.State
		seq   uint64
		want  bool
	}{
		{"the first hello", wire.Joining, 0, true},
		{"the same again", wire.Joining, 0, false},
		{"a new state", wire.Serving, 0, true},
		{"that state again", wire.Serving, 0, false},
		{"a packet that must be acknowledged", wire.Serving, 7, true},
	} {
		if got := h.hear("n1", step.state, step.seq); got != step.want {
			t.Errorf("%s: got %v, want %v", step.name, got, step.want)
		}
		h.Turn(h.now)
	}
}

func (h *hearing) hearAll(state wire.State) {
	for _, name := range h.names[1:] {
		h.hear(name, state, 0)
	}
}

// restFor runs a node whose peers send their hellos in time.
func (h *hearing) restFor(d time.Duration) {
	for end := h.now + int64(d); h.now < end; h.now += idleTick {
		h.hearAll(wire.Serving)
		h.Turn(h.now)
	}
}

func TestHellosThatArriveTogetherReassignTheSlotsOnce(t *testing.T) {
	h := newHearing(60)
	h.StopWaiting(h.now)
	before := h.cluster.rankedAt
	h.hearAll(wire.Serving)
	if h.cluster.rankedAt != before {
		t.Error("a hello has reassigned the slots before the Turn")
	}
	h.hear("n1", wire.Serving, 7)
	if h.cluster.serving != 60 {
		t.Errorf("a packet with items is read while %d nodes serve, want 60", h.cluster.serving)
	}
}

func TestANodeBlamesNoPeerForItsOwnStall(t *testing.T) {
	h := newHearing(100)
	h.StopWaiting(h.now)
	h.restFor(5 * time.Second)
	h.now += int64(2500 * time.Millisecond)
	h.Turn(h.now)
	for _, p := range h.cluster.roll[1:] {
		if p.lateness.last != 0 || p.helloArrivedAt > h.now {
			t.Fatalf("%s counts as late, or as heard in the future", p.name)
		}
	}
}

func TestOnlyASmallClusterAnnouncesAChangeBeforeItsNextHeartbeats(t *testing.T) {
	for name, change := range map[string]func(h *hearing){
		"a demoted peer": func(h *hearing) { h.hear("n1", wire.Demoted, 0) },
		"a late link": func(h *hearing) {
			h.cluster.byName["n1"].lateness = lateness{first: h.now, last: h.now, lost: true}
			h.advanceState()
		},
	} {
		for nodes, want := range map[int]int{13: 12, 100: 0} {
			h := newHearing(nodes)
			h.StopWaiting(h.now)
			h.restFor(5 * time.Second)
			for _, p := range h.cluster.peers {
				p.helloDue = h.now + h.cluster.restInterval()
			}
			h.sent = 0
			change(h)
			h.Turn(h.now)
			if h.sent != want {
				t.Errorf("%s among %d nodes: %d hellos at once, want %d", name, nodes, h.sent, want)
			}
		}
	}
}
