package api

import (
	"context"
	"net/url"
	"time"

	"github.com/subak-io/subak/internal/base/fault"
)

// ChangeRequest asks a node to apply the nodes and budgets of a file to the cluster, to
// change one limit, or to remove dead nodes.
type ChangeRequest struct {
	// Name is the file's name for messages, and File is its YAML text. An empty File leaves nodes
	// and budgets unchanged.
	Name string `json:"name,omitempty"`
	File string `json:"file,omitempty"`
	// Values holds the resolved references of the file, keyed by env:NAME or file:PATH. The node
	// never reads its own environment or files for a change.
	Values map[string]string `json:"values,omitempty"`
	// Limit changes one limit in the newest configuration, and nothing else. It excludes File,
	// Forget and Canary, and needs neither Revert nor Replace.
	Limit *LimitChange `json:"limit,omitempty"`
	// Forget lists nodes that the operator declares dead: their current process has stopped and
	// will never resume.
	Forget []string `json:"forget,omitempty"`
	// Canary names the node that applies the change first, for CanarySeconds (at most an hour; 0
	// means ten seconds).
	Canary        string  `json:"canary,omitempty"`
	CanarySeconds float64 `json:"canary_seconds,omitempty"`
	// Revert allows returning to a configuration that was active before.
	Revert bool `json:"revert,omitempty"`
	// KeepOverrides leaves a limit as `subak limit` set it if File still has the replaced value, as a
	// reload does.
	KeepOverrides bool `json:"keep_overrides,omitempty"`
	// Replace allows replacing a change that is still in progress.
	Replace bool `json:"replace,omitempty"`
	// Expect, if set, makes the change conditional on this configuration version (VERSION-HASH)
	// being active.
	Expect string `json:"expect,omitempty"`
	// DryRun returns the plan without applying the change.
	DryRun bool `json:"dry_run,omitempty"`
}

// LimitChange sets the limit of a budget, or the default amounts of a key limit.
type LimitChange struct {
	// Name is that of a budget or, if no budget has it, of a key limit.
	Name string `json:"name"`
	// Amounts has one rate for a budget, such as 60/s. For a key limit, each amount replaces the one
	// with the same period.
	Amounts []string `json:"amounts,omitempty"`
	// Pin keeps the amounts in force until another LimitChange replaces or unpins them.
	Pin bool `json:"pin,omitempty"`
	// Unpin ends the limit's pins, so that its deployed values apply again. It excludes Amounts and Pin.
	Unpin bool `json:"unpin,omitempty"`
}

// Pin is a value that no reload, deploy, rollback or restart changes.
type Pin struct {
	Kind  LimitKind `json:"kind"`
	Name  string    `json:"name"`
	Value string    `json:"value"`
	// Deployed is the value that applies once the pin ends. It is absent while the limit does not exist.
	Deployed string    `json:"deployed,omitempty"`
	Time     time.Time `json:"time"`  // when the pin was set, by the clock of the node that set it
	Unpin    string    `json:"unpin"` // the command that ends the pin
}

// ChangeState is the stage that a configuration change has reached.
type ChangeState string

// The states.
const (
	ChangePlanned    ChangeState = "planned"    // the result of a dry run
	ChangeNone       ChangeState = "none"       // the file matches the epoch in force
	ChangeCanary     ChangeState = "canary"     // being tried on one node
	ChangeSpreading  ChangeState = "spreading"  // in progress
	ChangeInForce    ChangeState = "in-force"   // active on every reachable node
	ChangeSuperseded ChangeState = "superseded" // a concurrent change took precedence
	ChangeAbandoned  ChangeState = "abandoned"  // rolled back
)

// Done reports whether the state is final.
func (s ChangeState) Done() bool {
	return s != ChangeCanary && s != ChangeSpreading
}

// Change is the progress of a configuration change, as the responding node sees it.
type Change struct {
	// Epoch is the change's configuration version, as VERSION-HASH. For a dry run it is the active
	// version. If the change was reissued with the same content, as happens after a trial on a
	// canary node, it is the reissued version.
	Epoch  string      `json:"epoch"`
	Parent string      `json:"parent,omitempty"`
	State  ChangeState `json:"state"`
	Reason string      `json:"reason,omitempty"` // why the change is not active, or what superseded it
	// Awaited has the nodes that Reason names, if it only says that the change waits for them.
	Awaited []string `json:"-"`
	// Plan describes the differences from the previous configuration.
	Plan     []string     `json:"plan"`
	Warnings []string     `json:"warnings,omitempty"`
	Nodes    []ChangeNode `json:"nodes"`
	// Changed lists the old and new values at the responding node, in a response to a request for progress.
	// It may be empty if the node has restarted since the change.
	Changed []string `json:"changed,omitempty"`
	// History lists the latest changes that somebody asked for, newest first, in a response to a request for
	// progress.
	History []PastChange `json:"history,omitempty"`
	// Disrupts is set if the change is known to stop some traffic, or to take a rule's class away.
	// The warnings say how.
	Disrupts bool `json:"disrupts,omitempty"`
	// Postponed has the parts of the warning that a change of nodes is postponed.
	Postponed fault.Fault `json:"postponed,omitzero"`
	// MustBeStopped lists the nodes that the change forgets and that have not handed over. The limits hold only
	// if their processes have ended, and stay stopped for a minute.
	MustBeStopped []string `json:"must_be_stopped,omitempty"`
	// StaysStoppedSeconds is for how long the nodes that the change forgets must yet stay stopped.
	StaysStoppedSeconds float64 `json:"stays_stopped_seconds,omitempty"`
	// Canary is the node that is trying the change, if any.
	Canary  string  `json:"canary,omitempty"`
	Seconds float64 `json:"seconds"` // time since this node received the change
}

// PastChange is one entry of a cluster's history of changes.
type PastChange struct {
	Time time.Time `json:"time"` // by the clock of Node
	Node string    `json:"node"` // at which the change was made
	// By is the command, the reload or the rollout, such as "subak limit" or "reload of the file".
	By      string   `json:"by"`
	Changes []string `json:"changes"` // the old and new values
	Undo    []string `json:"undo"`    // the commands that undo the change
	// Concurrent is set if the change was merged with others that were made at the same time, so that parts of it
	// may not be in force.
	Concurrent bool `json:"concurrent,omitempty"`
	// Effects is set only at the node that has read the history.
	Effects *Effects `json:"-"`
}

// ByLimitCommand is the By of a change that no file or program has.
const ByLimitCommand = "subak limit"

// Effects says what a change means for the limits. Epochs store its JSON.
type Effects struct {
	Limits []LimitEffects `json:"limits,omitempty"`
	// Partial is set if more limits have changed than Limits has.
	Partial bool `json:"partial,omitempty"`
	// UndoIsAdvice is set if the change's Undo is not a list of commands.
	UndoIsAdvice bool `json:"undo_is_advice,omitempty"`
}

// EffectLinesMax is the number of Lines of a [LimitEffects], apart from one that counts the rest.
const EffectLinesMax = 3

// LimitEffects is the change of one limit.
type LimitEffects struct {
	Kind LimitKind `json:"kind"`
	Name string    `json:"name"`
	// Lines describes the old and new values.
	Lines    []string        `json:"lines"`
	Settings []SettingEffect `json:"settings,omitempty"`
}

// SettingEffect says whom the new value of a setting can refuse more than the old one.
type SettingEffect struct {
	// Setting identifies the setting among those of its limit.
	Setting  string `json:"setting"`
	Tightens bool   `json:"tightens,omitempty"`
	// Only, if set, is the one class that can be refused more, and Except the one that cannot.
	Only   string `json:"only,omitempty"`
	Except string `json:"except,omitempty"`
}

// SettingAdded is the Setting of a limit that is new.
const SettingAdded = "added"

// CanRefuse reports whether the change can refuse more requests of a class. "" stands for any class.
func (e SettingEffect) CanRefuse(class string) bool {
	if class == "" {
		return e.Tightens
	}
	affectsClass := (e.Only == "" || e.Only == class) && e.Except != class
	return e.Tightens && affectsClass
}

// ChangeNode is one node's progress with a change.
type ChangeNode struct {
	Name      string  `json:"name"`
	Adopted   bool    `json:"adopted"` // the node has applied all capacity reductions of the change
	Acked     bool    `json:"acked"`   // in addition, the node has lent no more than its reduced capacity
	InForce   bool    `json:"in_force"`
	AgeMillis float64 `json:"age_ms"` // age of the node's newest gossip message; -1 if none
	Waits     string  `json:"waits,omitempty"`
	Silent    bool    `json:"silent,omitempty"` // the responding node has no recent gossip from this node
}

// Change submits a configuration change or a dry run.
func (c *Client) Change(ctx context.Context, r ChangeRequest) (Change, error) {
	return post[Change](ctx, c, "/v1/apply", r)
}

// Progress returns the progress of an epoch (VERSION-HASH), or of the newest if epoch is empty.
func (c *Client) Progress(ctx context.Context, epoch string) (Change, error) {
	var query url.Values
	if epoch != "" {
		query = url.Values{"epoch": {epoch}}
	}
	return get[Change](ctx, c, "/v1/change", query)
}

// Promote ends a canary's trial and applies the change to all nodes.
func (c *Client) Promote(ctx context.Context) (Change, error) {
	return post[Change](ctx, c, "/v1/promote", struct{}{})
}

// Abandon ends a canary's trial and rolls the change back.
func (c *Client) Abandon(ctx context.Context) (Change, error) {
	return post[Change](ctx, c, "/v1/abandon", struct{}{})
}
