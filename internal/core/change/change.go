// Package change creates, adopts and distributes configuration changes. Each version of the
// configuration is an epoch (package epoch); package ledger decides when an epoch may become
// active.
//
// [Tracker.Apply] turns an operator's change into an epoch (apply.go). Every node that receives it
// (spread.go) adopts it, and the greatest epoch wins (adopt.go). A node follows a new limit
// immediately, but its fraction of a limit rises only when the ledger activates the epoch (rules
// "own-fraction" and "raise-last"). rivals.go accounts for changes that lose. A node outside the
// membership roster follows the epochs and admits nothing (see also forgotten.go). progress.go reports how
// far a change has come, and outlook.go predicts which parts of it an unreachable node delays.
// postpone.go keeps a change of nodes from beginning until it can finish. bypassed.go keeps the epochs of
// removed nodes from winning, and rebase.go repairs those of members that have missed an activation.
//
// An epoch on trial (trial.go) is sent to all nodes but adopted only by its canary. Any member can
// end the trial with another epoch ([Tracker.Promote], [Tracker.Abandon]), so a trial does not
// depend on the node that started it. Until then the canary serves the lower of its old and new
// base, and other changes are rejected unless they replace the trial.
package change

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/model/epoch"
)

// Change is an operator's request to change the configuration.
type Change struct {
	// Document is the desired configuration, with its lists in any order; nil keeps the current
	// one. If Document has no Sizes (the budgets' periods, costs, adapt settings and modes), the
	// current ones are kept. Of its notes, those on sources and overrides are used.
	Document *epoch.Document
	// SetsPins makes the pins of Document replace the present ones. Any other change keeps them.
	SetsPins bool
	// File is the content hash of the reloaded file from which Document was derived, or 0.
	File uint64
	// StoredFile is the other hash that the history may have for that file (see [epoch.Document.WithoutZeroTakeover]).
	StoredFile uint64
	// Declared is the [epoch.Declarations.HashAt] of a program's file that is reloaded without an edit, or 0.
	Declared uint64
	// Agreement, unless it is nil, replaces the record of the operators' file. That alone counts as a change only if
	// RecordsAgreement is set.
	Agreement        *epoch.Agreement
	RecordsAgreement bool
	// Adds lists the nodes that the operator has just added to the file. They join even if they were forgotten earlier.
	Adds []string
	// Author, unless it is nil, adds the change to the journal.
	Author *epoch.Author
	// Before, unless it is nil, is what the journal compares the change with, instead of the present configuration.
	Before *epoch.Document
	// Forget declares nodes dead up to an incarnation (rule "force-one-incarnation"); 0 means the highest
	// incarnation known here. The nodes lose their base and are removed from the roster. They must
	// be fewer than half of the roster, and must not have sent a row recently.
	Forget map[string]uint64
	// Joins lists nodes that automatic membership adds in the same epoch (rule "replace-at-once").
	Joins []epoch.Node
	// Canary names the node that tries the change first.
	Canary string
	// Revert allows a configuration that was in force earlier. Without it, such a configuration is
	// rejected as an outdated file.
	Revert bool
	// Replace lets this change replace a pending one, even if it would otherwise have to wait for it.
	// Forget implies Replace, because the pending change may be waiting for the dead nodes.
	Replace bool
	// Expect, if set, must be the id of the newest epoch at this node, or the change is rejected.
	Expect *ledger.EpochID
	// AcceptDropped ends the alarm for dropped changes. That alone counts as a change.
	AcceptDropped bool
	// KeepServing rejects the change with a [StopsError] if a budget would admit nothing until an unreachable node is back.
	KeepServing bool
	// At is the wall time of the change. The core sets it.
	At time.Time
	// DryRun computes the plan without applying it.
	DryRun bool
}

// Plan describes the effect of a Change.
type Plan struct {
	// Parent is the newest epoch before the change, and Epoch is the one that the change creates.
	// They are equal if there is nothing to change. With DryRun no epoch is created, but applying
	// the same change would give the same id.
	Parent, Epoch ledger.EpochID
	// Replaces is the pending change that this one replaces; zero for none.
	Replaces ledger.EpochID
	// Differences describes, in words, how the change differs from the configuration that was in
	// force or pending.
	Differences []epoch.Difference
	// MustAck lists, in sorted order, the nodes that must acknowledge the change before any node's
	// base share is raised.
	MustAck []string
	// Forgotten lists the nodes that are declared dead. A node can reuse their capacity one loan
	// term after it has adopted the change.
	Forgotten []string
	// MustBeStopped lists the nodes of [Change].Forget that have not handed over.
	MustBeStopped []string
	// MayResumeFor is for how long one of those nodes would still resume its base if it started again
	// while it cannot reach its peers.
	MayResumeFor time.Duration
	// StayOut lists the nodes of the Document that are left out, because they were declared dead earlier
	// and are not running.
	StayOut []string
	// Outlook says what the change does until the unreachable nodes in MustAck return.
	Outlook Outlook
	// Postponed is the part of the change that does not begin yet.
	Postponed Postponement
}

// Reasons for rejecting a change. Except after ErrNotSaved, a rejected change has no effect.
var (
	// ErrNothingToChange means that the configuration is already in force or pending.
	ErrNothingToChange = errors.New("nothing to change")
	// ErrOlder means that the configuration was in force earlier and has since been replaced.
	ErrOlder = errors.New("this configuration is older than the one in force")
	// ErrForeign means that the configuration names another cluster.
	ErrForeign = errors.New("this configuration is for another cluster")
	// ErrConflict means that the newest epoch is not the one in [Change].Expect.
	ErrConflict = errors.New("the cluster's configuration has changed in the meantime")
	// ErrNotMember means that this node is not in the roster. Apply the change at a member.
	ErrNotMember = errors.New("this node is not a member")
	// ErrNotReady means that this node cannot be sure which epoch is in force.
	ErrNotReady = errors.New("this node has not confirmed which configuration is in force")
	// ErrAlive means that a node to be declared dead has recently sent a row.
	ErrAlive = errors.New("a node to be forgotten is alive")
	// ErrUnknownNode means that a node named in the change is not a member.
	ErrUnknownNode = errors.New("no such member")
	// ErrNoCanary means that no canary trial is in progress.
	ErrNoCanary = errors.New("no canary is under way")
	// ErrNotSaved means that the state could not be persisted. The change may still take effect, so
	// check [Tracker.Progress].
	ErrNotSaved = errors.New("the change could not be saved")
)

// UnderWayError rejects a change because an earlier change is not in force yet.
type UnderWayError struct {
	Epoch   ledger.EpochID
	Waiting []string // the nodes that the change waits for, each with the reason
}

// Error names the pending change and the nodes that it waits for.
func (e *UnderWayError) Error() string {
	if len(e.Waiting) == 0 {
		return fmt.Sprintf("the change to epoch %v is under way", e.Epoch)
	}
	return fmt.Sprintf("the change to epoch %v is under way; it waits for %s", e.Epoch, strings.Join(e.Waiting, ", "))
}

// StopsError rejects a change under which budgets would admit nothing while it waits for unreachable nodes.
type StopsError struct{ Budgets, Absent []string }

// Error names both.
func (e *StopsError) Error() string {
	return fmt.Sprintf("%s would admit nothing while %s cannot be reached", strings.Join(e.Budgets, ", "), strings.Join(e.Absent, ", "))
}
