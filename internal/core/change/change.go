// Package change makes, adopts and spreads changes of configuration.
//
// [Tracker.Apply] turns an operator's change into an epoch (apply.go). Every node that
// learns of it (spread.go) adopts it, and the greatest epoch wins (adopt.go). Adopting
// lowers bases at once; they rise when the ledger activates the epoch
// (rule "raise-last"). A node outside the roster follows the epochs and enforces 0.
//
// An epoch on trial is known to all nodes but adopted only by its canary. Any member
// can end the trial with another epoch ([Tracker.Promote], [Tracker.Abandon]), so a trial
// does not depend on the node that began it. Until then the canary serves the lower of
// its old and new base, and other changes are refused unless they replace the trial.
package change

import (
	"errors"
	"fmt"
	"strings"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/model/epoch"
)

// Change is an operator's request.
type Change struct {
	// Document is the wanted content, in any order; nil keeps the present one. One without
	// sizes keeps the present sizes.
	Document *epoch.Document
	// Forget declares nodes dead up to an incarnation (rule "force-one-life"); 0 means
	// the highest known here. They lose their base and leave the roster. They must be
	// fewer than half of it, and not recently heard.
	Forget map[string]uint64
	// Canary names the node that tries the change first.
	Canary string
	// Revert allows content that was in force before, which is otherwise refused as an old file.
	Revert bool
	// Replace lets this change replace one under way. Forget implies it, because that
	// change may be waiting for the dead nodes.
	Replace bool
	// Expect refuses the change unless this is the newest epoch here.
	Expect *ledger.EpochID
	// DryRun only makes the plan.
	DryRun bool
}

// Plan says what a change does.
type Plan struct {
	// Parent is the newest epoch before, Epoch the one that the change makes;
	// both are the same when there is nothing to change. Under DryRun nothing is
	// made, but the same change would get the same id.
	Parent, Epoch ledger.EpochID
	// Replaces is the change under way that this one takes the place of; zero
	// for none.
	Replaces ledger.EpochID
	// Canary is the node that tries it first, if any.
	Canary string
	// Differences to the content that was in force or under way, in words, and
	// the bases that differ.
	Differences []epoch.Difference
	Bases       []epoch.BaseChange
	// MustAck are the nodes that must acknowledge before any base rises, sorted.
	MustAck []string
	// Forgotten are the nodes declared dead. Their bases come
	// back one term after a node has adopted the change.
	Forgotten []string
}

// Reasons for refusing a change. Only after ErrNotSaved may anything have changed.
var (
	// ErrNothingToChange: the content is the one in force or under way.
	ErrNothingToChange = errors.New("nothing to change")
	// ErrOlder: the content was in force before and was replaced since.
	ErrOlder = errors.New("this configuration is older than the one in force")
	// ErrForeign: the content is of another cluster.
	ErrForeign = errors.New("this configuration is for another cluster")
	// ErrConflict: the epoch in force is not the one that was expected.
	ErrConflict = errors.New("the cluster has moved on")
	// ErrNotMember: this node is not in the roster; edit at a member.
	ErrNotMember = errors.New("this node is not a member")
	// ErrNotReady: this node does not know for sure what is in force.
	ErrNotReady = errors.New("this node has not confirmed which configuration is in force")
	// ErrAlive: a node to be forgotten was heard lately.
	ErrAlive = errors.New("a node to be forgotten is alive")
	// ErrUnknownNode: a named node is not a member.
	ErrUnknownNode = errors.New("no such member")
	// ErrNoCanary: there is no canary under way.
	ErrNoCanary = errors.New("no canary is under way")
	// ErrNotSaved: the memory could not be made durable. The change may still
	// come in force: ask for the progress.
	ErrNotSaved = errors.New("the change could not be saved")
)

// UnderWayError refuses a change because another is not in force yet.
type UnderWayError struct {
	Epoch   ledger.EpochID
	Waiting []string // nodes, each with what is missing
}

// Error says for whom the change under way waits.
func (e *UnderWayError) Error() string {
	if len(e.Waiting) == 0 {
		return fmt.Sprintf("the change to epoch %v is under way", e.Epoch)
	}
	return fmt.Sprintf("the change to epoch %v is under way; it waits for %s", e.Epoch, strings.Join(e.Waiting, ", "))
}
