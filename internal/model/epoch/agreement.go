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
	// Unapplied means that File was only recorded, and that no other has been applied since.
	Unapplied bool `json:"unapplied,omitempty"`
	// Overtaken lists the files that some members had when an operator made a change. Their deploy began before that
	// change, and must not undo it.
	Overtaken []uint32 `json:"overtaken,omitempty"`
	// ReloadedAt is the member whose reload has put another file than File in force. Whichever file it has from then on
	// is at least as new as that one.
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

// Judge returns what to do once the given members, which are a majority, have a file.
func (a *Agreement) Judge(file uint32, members []string) Verdict {
	switch {
	case a == nil:
		return RecordFile
	case slices.Contains(members, a.ReloadedAt):
		return ApplyFile
	case file == a.File:
		return KeepRecord
	//mutant:files-agree/overtaken set false
	case slices.Contains(a.Overtaken, file):
		return RecordFile
	}
	return ApplyFile
}

// Recorded returns the record after the verdict [RecordFile].
func (a *Agreement) Recorded(file uint32, inForce bool) *Agreement {
	next := &Agreement{File: file, Unapplied: !inForce}
	if a != nil {
		next.ReloadedAt = a.ReloadedAt
	}
	return next
}

// AfterApply returns the record after `subak apply`, given the files of the running members.
func (a *Agreement) AfterApply(files []uint32) *Agreement {
	if a == nil {
		return nil
	}
	return (&Agreement{File: a.File}).withOvertaken(slices.Concat(a.Overtaken, files))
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
		out.File, out.Unapplied = lost.File, lost.Unapplied && (lost.File != base.File || winner.Unapplied)
	}
	if winner.ReloadedAt == base.ReloadedAt {
		out.ReloadedAt = lost.ReloadedAt
	}
	endedOnOneSide := func(f uint32) bool {
		return slices.Contains(base.Overtaken, f) && slices.Contains(lost.Overtaken, f) != slices.Contains(winner.Overtaken, f)
	}
	return out.withOvertaken(slices.DeleteFunc(slices.Concat(winner.Overtaken, lost.Overtaken), endedOnOneSide))
}
