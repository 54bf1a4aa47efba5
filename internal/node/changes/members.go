package changes

import (
	"encoding/binary"
	"slices"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/core/loop"
	"github.com/subak-io/subak/internal/model/epoch"
)

// Each node announces in its gossip rows what it runs. The extension field
// ledger.TagSource has an optional [announcement], followed by one byte of flags.

// notNew is a flag; see [newFor]. The lowest bit is protocol.ReadsPins, which is never read.
const notNew = 1 << 1

// announcement has the digests of a node's source, and of the limits in its code or file. On the wire it is
// two big-endian 32-bit integers, and a receiver ignores further bytes.
type announcement struct{ source, code uint32 }

const announcementBytes = 8

func (a announcement) append(dst []byte) []byte {
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(dst, a.source), a.code)
}

// parseSourceField decodes a row's field. The announcement is zero if the row has none.
func parseSourceField(row *ledger.Row) (a announcement, flags byte) {
	if row == nil {
		return a, 0
	}
	part := row.Tagged.Part(ledger.TagSource)
	if len(part) >= announcementBytes {
		a, part = announcement{binary.BigEndian.Uint32(part), binary.BigEndian.Uint32(part[4:])}, part[announcementBytes:]
	}
	if len(part) > 0 {
		flags = part[0]
	}
	return a, flags
}

// peerAnnouncements returns those of the other members. complete is false if one of them has not announced
// itself to this process, and so may be a replica of any program.
func peerAnnouncements(t loop.Turn) (all []announcement, complete bool) {
	complete = true
	for i, m := range t.Core.Epoch().Roster {
		if i == t.Core.Position() {
			continue
		}
		a, _ := parseSourceField(t.Core.Ledger().PeerRow(m.ID))
		if a == (announcement{}) {
			complete = false
			continue
		}
		all = append(all, a)
	}
	return all, complete
}

// replicas describes the other members that run this node's program, by their last rows.
type replicas struct {
	differ    bool     // one of them has other limits
	differing []string // the reachable ones that have
	unsure    bool     // one of them does not state its limits, as when it has just adopted an epoch
	anyNew    bool
}

func otherReplicas(t loop.Turn, own announcement) (r replicas) {
	led := t.Core.Ledger()
	for i, m := range t.Core.Epoch().Roster {
		a, flags := parseSourceField(led.PeerRow(m.ID))
		if i == t.Core.Position() || a.source != own.source {
			continue
		}
		live, differs := led.Live(t.Now, m.ID), a.code != 0 && a.code != own.code
		r.differ = r.differ || differs
		r.unsure = r.unsure || live && a.code == 0
		r.anyNew = r.anyNew || live && flags&notNew == 0
		if live && differs {
			r.differing = append(r.differing, t.Core.NodeName(m.ID))
		}
	}
	return r
}

// allPresent reports whether every other member is reachable and has this node's epoch, so that its row describes
// it as of the latest change.
func allPresent(t loop.Turn) bool {
	led := t.Core.Ledger()
	for i, m := range t.Core.Epoch().Roster {
		if i == t.Core.Position() {
			continue
		}
		if !led.Live(t.Now, m.ID) {
			return false
		}
		if row := led.PeerRow(m.ID); row.Recovering || row.Epoch != t.Core.Epoch().ID {
			return false
		}
	}
	return true
}

// replicasAgree reports whether the rollout of a program has ended. All of its replicas must have the same code. A
// member that is down may return as an old replica, and one whose source is not recorded yet may declare a limit
// that the rollout would remove.
func replicasAgree(t loop.Turn, own announcement) bool {
	recorded := map[uint32]bool{}
	for source := range t.Core.Wanted().Notes.Sources {
		recorded[source.Digest()] = true
	}
	peers, complete := peerAnnouncements(t)
	if slices.ContainsFunc(peers, func(a announcement) bool { return !recorded[a.source] || a.source == own.source && a != own }) {
		return false
	}
	//mutant:rollout-needs-all set true
	return complete && allPresent(t)
}

// runningPrograms returns the recorded programs that a member may be running. An unreachable member counts with what
// it last announced.
func runningPrograms(t loop.Turn, own epoch.Source) []epoch.Source {
	peers, complete := peerAnnouncements(t)
	return slices.DeleteFunc(t.Core.Wanted().Notes.Sources.Programs(), func(program epoch.Source) bool {
		return complete && program != own && !slices.ContainsFunc(peers, func(a announcement) bool { return a.source == program.Digest() })
	})
}
