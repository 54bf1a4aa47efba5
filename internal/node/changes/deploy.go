package changes

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/base/fault"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/core/change"
	"github.com/subak-io/subak/internal/core/loop"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/model/epoch"
)

// This file is the rollout of the operators' file, whose rule is in epoch/agreement.go. Unlike a program's rollout, it
// adds nothing early, and needs only a majority: the members cannot tell an addition from a stale machine's old limit.

// Reasons why a file that the running members have is not in force.
var (
	errNoMajority = errors.New("the nodes that have this file are no majority, so a restart does not apply it")
	errUnapplied  = errors.New("the cluster was changed after this file began to be deployed, or before it kept a record of its files")
	errStaleImage = errors.New("the file was in force earlier, and raises or removes a limit; with nodes: auto, a restart does not apply it, because the nodes may come from an old image")
)

// fileDeploy is the result of the last attempt to apply or record the members' common file.
type fileDeploy struct {
	present *epoch.Document
	file    *loadedFile
	live    int // members, on which a refusal may depend
	refusal error
}

// isCurrent reports whether another attempt would have the same result.
func (d *fileDeploy) isCurrent(t loop.Turn, file *loadedFile) bool {
	return d.present == t.Core.Unpinned() && d.file == file && d.live == liveMembers(t)
}

func liveMembers(t loop.Turn) (n int) {
	for _, m := range t.Core.Epoch().Roster {
		if t.Core.Ledger().Live(t.Now, m.ID) {
			n++
		}
	}
	return n
}

// deployFile applies or records this node's file if all running members have it.
func (r *Rollout) deployFile(t loop.Turn) {
	reloader := r.deps.File
	file, present := reloader.file, t.Core.Unpinned()
	record := present.Notes.Agreement
	if isSettled(record, file.digest) || r.deploy.isCurrent(t, file) || !r.mayChangeEpoch(t) {
		return
	}
	files := membersFiles(t, file.digest)
	holders := files.agreeing(file.digest, file.doc)
	if !files.isMajority(holders) || !files.shareEpoch {
		return
	}
	var err error
	switch verdict := record.Judge(file.digest, holders[0], r.deps.Resumed()); {
	case verdict == epoch.ApplyFile:
		err = r.applyFile(t, file)
	case verdict == epoch.RecordFile:
		err = r.recordFile(t, epoch.NewAgreement(file.digest, file.doc, file.compare(present).current))
	case len(record.Overtaken) > 0 && allPresent(t): // their deploys were rolled back, and may be repeated
		ended := *record
		ended.Overtaken = nil
		err = r.recordFile(t, &ended)
	}
	if err == nil || isTemporary(err) || errors.Is(err, change.ErrNotMember) {
		return
	}
	r.deploy = fileDeploy{present, file, liveMembers(t), err}
	r.deps.Log.Error("deploy: all nodes have this file, but it is not in force", "err", sentences(reloader.problemOf(err)))
}

// isSettled reports whether a record needs no change while the members have the file.
func isSettled(record *epoch.Agreement, file uint32) bool {
	return record != nil && record.File == file && record.ReloadedAt == "" && len(record.Overtaken) == 0
}

// mayChangeEpoch reports whether an epoch that nobody waits for would disturb nothing now.
func (r *Rollout) mayChangeEpoch(t loop.Turn) bool {
	current := t.Core.Record(t.Core.Epoch().ID)
	switch {
	case current.Canary != "":
		return false
	case current.IsRoot(): // a new cluster keeps its first epoch until all of its nodes have begun with it
		return allPresent(t) && !r.deps.Inviting(t.Now)
	}
	return t.Core.Active() == current.Epoch.ID || !allPresent(t) // otherwise the pending change is about to finish
}

func (r *Rollout) applyFile(t loop.Turn, file *loadedFile) error {
	reloader := r.deps.File
	ch, err := reloader.changeFor(t, fileChange{file: file, former: file, edited: true, revert: true})
	if err != nil {
		return err
	}
	present := t.Core.Unpinned()
	if present.Notes.Agreement.ListsOnly(present) { // so an edit has listed any forgotten node again
		ch.Adds = file.doc.NodeNames()
	}
	//mutant:files-agree/stale-image set false
	if t.Automatic() && epoch.Loosens(present, ch.Document.Over(present)) {
		ch.Revert = false
	}
	ch.Agreement, ch.RecordsAgreement = epoch.NewAgreement(file.digest, file.doc, true), true
	ch.Author = r.deps.Changes.authorOf("restarts with a changed file", rollbackOf(epoch.Operators))
	c, err := r.deps.Changes.Apply(t, ch, 0)
	if errors.Is(err, change.ErrOlder) {
		return errStaleImage
	}
	if err == nil && !t.Core.Unpinned().SameSettings(present) {
		r.deps.Log.Info("deploy: all running nodes have this file, so it is applied", "epoch", c.Epoch, "plan", strings.Join(c.Plan, "; "))
		for _, w := range c.Warnings {
			r.deps.Log.Warn("deploy: " + w)
		}
	}
	return err
}

// recordFile changes only the notes. It adds the file's declarations, so that the next file can remove limits.
func (r *Rollout) recordFile(t loop.Turn, record *epoch.Agreement) error {
	doc := r.deps.Changes.recorder.recorded(t.Core.Unpinned(), r.deps.File.Document())
	_, err := r.deps.Changes.Apply(t, core.Change{Document: doc, Revert: true, Agreement: record, RecordsAgreement: true}, 0)
	return err
}

// heldForReload reports whether the file is not in force only because it may come from an old image.
func (r *Rollout) heldForReload(file *loadedFile) bool {
	return r.deploy.file == file && errors.Is(r.deploy.refusal, errStaleImage)
}

// Problem explains why this node's file is not in force although all running members have it. It is zero otherwise.
func (r *Rollout) Problem(t loop.Turn) fault.Fault {
	if !r.deploysFile(t) || r.deps.File.sharedErr != nil || r.deps.File.compare(t).current {
		return fault.Fault{}
	}
	err := r.obstacle(t)
	if err == nil {
		return fault.Fault{}
	}
	return r.deps.File.problemOf(err).WithPrefix(notInForce)
}

func (r *Rollout) obstacle(t loop.Turn) error {
	file, present := r.deps.File.file, t.Core.Unpinned()
	files := membersFiles(t, file.digest)
	holders := files.agreeing(file.digest, file.doc)
	switch record := present.Notes.Agreement; {
	case holders == nil, !r.knowsCluster(t):
		return nil
	case r.deploy.isCurrent(t, file):
		return r.deploy.refusal
	case record == nil && !allPresent(t), record != nil && record.File == file.digest && record.Unapplied:
		if file.wasInForce { // so a later command has changed the cluster
			return nil
		}
		return errUnapplied
	case record != nil && record.File == file.digest && record.ReloadedAt != "" && !slices.Contains(holders, record.ReloadedAt):
		return fmt.Errorf("%s has put another file in force by a reload", record.ReloadedAt)
	case record != nil && record.File != file.digest && !files.isMajority(holders):
		return errNoMajority
	}
	return nil
}

// ChangedFile describes a file that only some of the running members have, or is nil.
func (r *Rollout) ChangedFile(t loop.Turn) *api.ChangedFile {
	if !r.deploysFile(t) {
		return nil
	}
	record := t.Core.Unpinned().Notes.Agreement
	if record == nil {
		return nil
	}
	return membersFiles(t, r.deps.File.file.digest).changed(record.File, outsidersFiles(t))
}

func (r *Rollout) deploysFile(t loop.Turn) bool {
	return r != nil && !t.Provisional && t.Core.Position() >= 0 && !r.deps.Changes.recorder.source.IsProgram()
}
