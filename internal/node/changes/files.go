package changes

import (
	"slices"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/core/loop"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/model/epoch"
)

// memberFile is the operators' file at one running member.
type memberFile struct {
	member string
	digest uint32 // 0 if the member does not state it
}

// rosterFiles describes the members that have the operators' file, by their last rows.
type rosterFiles struct {
	running []memberFile // begins with this node, unless it runs a program
	// members also counts those that do not run, unless they are known to have run a program.
	members    int
	shareEpoch bool // all running members have this node's epoch
}

// membersFiles reads the rows. own is the digest of this node's file, or 0 if it runs a program.
func membersFiles(t loop.Turn, own uint32) rosterFiles {
	led, f := t.Core.Ledger(), rosterFiles{shareEpoch: true}
	for i, m := range t.Core.Epoch().Roster {
		name, row := t.Core.NodeName(m.ID), led.PeerRow(m.ID)
		a, _ := parseSourceField(row)
		left, _ := led.HasLeft(m.ID)
		switch {
		case i == t.Core.Position() && own != 0:
			f.members++
			f.running = slices.Insert(f.running, 0, memberFile{name, own})
		case i == t.Core.Position(), a.source != 0 && a.source != epoch.Operators.Digest():
		case !led.Live(t.Now, m.ID) || left:
			f.members++
		default:
			f.members++
			f.running = append(f.running, memberFile{name, a.code})
			f.shareEpoch = f.shareEpoch && row.Epoch == t.Core.Epoch().ID
		}
	}
	return f
}

// outsidersFiles returns the files of the running nodes that are not members, such as those that wait to join.
func outsidersFiles(t loop.Turn) (files []memberFile) {
	led := t.Core.Ledger()
	for id := range ledger.NodeID(t.Core.Names()) {
		if t.Core.Epoch().Position(id) >= 0 || !led.Live(t.Now, id) {
			continue
		}
		a, _ := parseSourceField(led.PeerRow(id))
		left, _ := led.HasLeft(id)
		if a.source == epoch.Operators.Digest() && !left {
			files = append(files, memberFile{t.Core.NodeName(id), a.code})
		}
	}
	return files
}

// agreeing returns the running members that have this node's file, beginning with itself, or nil if another one lacks it. A member that the file
// removes cannot load it, and need not have it.
func (f rosterFiles) agreeing(digest uint32, file *epoch.Document) (members []string) {
	listed := file.NodeNames()
	for _, m := range f.running {
		if m.digest == digest {
			members = append(members, m.member)
		} else if file.Auto != nil || slices.Contains(listed, m.member) {
			return nil
		}
	}
	return members
}

func (f rosterFiles) isMajority(members []string) bool {
	//mutant:files-agree set 0 at 2
	return 2*len(members) > f.members
}

// digests returns the files that the running members state.
func (f rosterFiles) digests() (all []uint32) {
	for _, m := range f.running {
		if m.digest != 0 {
			all = append(all, m.digest)
		}
	}
	slices.Sort(all) // so that the same change makes the same epoch at every node
	return all
}

// changed describes the first file other than the agreed one, or returns nil if no running member lacks it. It also names
// the outsiders that have this file. The others do not lack it, because the deploy does not wait for them.
func (f rosterFiles) changed(agreed uint32, outsiders []memberFile) *api.ChangedFile {
	i := slices.IndexFunc(f.running, func(m memberFile) bool { return m.digest != agreed && m.digest != 0 })
	if i < 0 {
		return nil
	}
	var c api.ChangedFile
	for _, m := range f.running {
		if m.digest == f.running[i].digest {
			c.At = append(c.At, m.member)
		} else {
			c.Lacking = append(c.Lacking, m.member)
		}
	}
	if c.Lacking == nil {
		return nil
	}
	for _, m := range outsiders {
		if m.digest == f.running[i].digest {
			c.At = append(c.At, m.member)
		}
	}
	slices.Sort(c.At)
	slices.Sort(c.Lacking)
	return &c
}
