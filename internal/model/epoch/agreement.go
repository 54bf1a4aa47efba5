package epoch

import (
	"slices"
)

// A starting node cannot tell whether its file is being deployed, or is an old one on a machine that returns. The
// members together can: a deploy reaches all of them. So they record the file on which they last agreed, and a
// different file that they all have is applied as a reload would apply it (rule "files-agree").

// overtakenMax bounds Agreement.Overtaken.
const overtakenMax = 8

// Agreement is the cluster's record of the operators' file. It identifies files by the digest of their cluster-wide
// values, which is never 0. It is never modified in place, and its methods accept nil for no record.
type Agreement struct {
	// File is the one on which the members last agreed.
	File uint32 `json:"file"`
	// Nodes is a digest of the names that File lists.
	Nodes uint32 `json:"nodes"`
	// Unapplied means that File was only recorded, and that no other has been applied since.
	Unapplied bool `json:"unapplied,omitempty"`
	// Overtaken lists the files that some members had when an operator made a change. Their deploy began before that
	// change, and must not undo it.
	Overtaken []uint32 `json:"overtaken,omitempty"`
	// ReloadedAt is the member whose reload has put another file than File in force. If it restarts with File and its
	// state, somebody has rolled that reload back.
	ReloadedAt string `json:"reloaded_at,omitempty"`
}

// Verdict says what to do with a file that all running members have.
type Verdict int

// The verdicts.
const (
	KeepRecord Verdict = iota // the file has not changed
	RecordFile                // the file may be older than the cluster's configuration
	ApplyFile
)

// Judge returns what a member does once it and a majority have a file. resumed means that the
// member has started with its stored state.
func (a *Agreement) Judge(file uint32, self string, resumed bool) Verdict {
	switch {
	case a == nil:
		return RecordFile
	//mutant:files-agree/overtaken set false
	case a.WasOvertaken(file):
		return RecordFile
	case file != a.File:
		return ApplyFile
	case self != a.ReloadedAt:
		return KeepRecord
	case !resumed: // the machine may have been restored from an image that is older than its reload
		return RecordFile
	}
	return ApplyFile
}

// WasOvertaken reports whether the deploy of a file began before a change that it must not undo.
func (a *Agreement) WasOvertaken(file uint32) bool {
	return a != nil && slices.Contains(a.Overtaken, file)
}

// NewAgreement returns the record of a file with the given digest.
func NewAgreement(digest uint32, file *Document, inForce bool) *Agreement {
	return &Agreement{File: digest, Nodes: nodesDigest(file), Unapplied: !inForce}
}

// ListsOnly reports whether the recorded file lists exactly the nodes of d, and so none that has been forgotten.
func (a *Agreement) ListsOnly(d *Document) bool { return a != nil && a.Nodes == nodesDigest(d) }

func nodesDigest(d *Document) uint32 { return uint32(digestOf(d.NodeNames())) }

// AfterApply returns the record after `subak apply`, given the files of the running members.
func (a *Agreement) AfterApply(files []uint32) *Agreement {
	if a == nil {
		return nil
	}
	return (&Agreement{File: a.File, Nodes: a.Nodes}).withOvertaken(slices.Concat(a.Overtaken, files))
}

// AfterReload is like AfterApply, for the reload of a file at one member.
func (a *Agreement) AfterReload(files []uint32, member string, file uint32) *Agreement {
	next := a.AfterApply(files)
	if next != nil && file != a.File {
		next.ReloadedAt = member
		next = next.withOvertaken(slices.DeleteFunc(next.Overtaken, func(f uint32) bool { return f == file }))
	}
	return next
}

// withOvertaken returns a copy of a that lists the last of the given files, apart from a.File.
func (a Agreement) withOvertaken(files []uint32) *Agreement {
	a.Overtaken = nil
	for _, f := range files {
		if f != a.File && !slices.Contains(a.Overtaken, f) {
			a.Overtaken = append(a.Overtaken, f)
		}
	}
	a.Overtaken = a.Overtaken[max(0, len(a.Overtaken)-overtakenMax):]
	return &a
}

// mergedAgreement returns the record that follows two concurrent changes from base.
func mergedAgreement(base, lost, winner *Agreement) *Agreement {
	switch {
	case lost == nil:
		return winner
	case winner == nil:
		return lost
	case base == nil:
		base = &Agreement{}
	}
	out := *winner
	if winner.File == base.File {
		out.File, out.Nodes = lost.File, lost.Nodes
		out.Unapplied = lost.Unapplied && (lost.File != base.File || winner.Unapplied)
	}
	if winner.ReloadedAt == base.ReloadedAt {
		out.ReloadedAt = lost.ReloadedAt
	}
	endedOnOneSide := func(f uint32) bool {
		return slices.Contains(base.Overtaken, f) && slices.Contains(lost.Overtaken, f) != slices.Contains(winner.Overtaken, f)
	}
	return out.withOvertaken(slices.DeleteFunc(slices.Concat(winner.Overtaken, lost.Overtaken), endedOnOneSide))
}
