package api

import (
	"context"
	"net/url"
)

// ChangeRequest asks a node to apply the nodes and budgets of a file to the cluster, or
// to remove dead nodes.
type ChangeRequest struct {
	// Name is the file's name, for messages, and File its text (YAML). No text
	// leaves nodes and budgets as they are.
	Name string `json:"name,omitempty"`
	File string `json:"file,omitempty"`
	// Values are the texts of the file's references, by env:NAME or file:PATH. The node
	// never reads its own environment or files for a change.
	Values map[string]string `json:"values,omitempty"`
	// Forget lists nodes that the operator declares dead: their process does not
	// run and will not come back under its present incarnation.
	Forget []string `json:"forget,omitempty"`
	// Canary is the node that takes the change first, for CanarySeconds: up to an
	// hour, 0 means ten seconds.
	Canary        string  `json:"canary,omitempty"`
	CanarySeconds float64 `json:"canary_seconds,omitempty"`
	// Revert allows content that was in force before.
	Revert bool `json:"revert,omitempty"`
	// Replace allows replacing a change that is still in progress.
	Replace bool `json:"replace,omitempty"`
	// Expect, if set, is the epoch (VERSION-HASH) that must be in force.
	Expect string `json:"expect,omitempty"`
	// DryRun asks for the plan alone.
	DryRun bool `json:"dry_run,omitempty"`
}

// ChangeState is how far a change has come.
type ChangeState string

// The states.
const (
	ChangePlanned    ChangeState = "planned"    // a dry run
	ChangeNone       ChangeState = "none"       // the file matches the epoch in force
	ChangeCanary     ChangeState = "canary"     // on trial at one node
	ChangeSpreading  ChangeState = "spreading"  // in progress
	ChangeInForce    ChangeState = "in-force"   // on every reachable node
	ChangeSuperseded ChangeState = "superseded" // another change won
	ChangeAbandoned  ChangeState = "abandoned"  // rolled back
)

// Done reports whether the state is final.
func (s ChangeState) Done() bool {
	return s != ChangeCanary && s != ChangeSpreading
}

// Change is the progress of one epoch, as the answering node sees it.
type Change struct {
	// Epoch is VERSION-HASH. For a dry run it is the epoch in force. If an epoch with the
	// same content replaced this one, as after a trial, it is the replacement.
	Epoch  string      `json:"epoch"`
	Parent string      `json:"parent,omitempty"`
	State  ChangeState `json:"state"`
	Reason string      `json:"reason,omitempty"` // why it is not in force, or what superseded it
	// Plan says in words what differs from the epoch before.
	Plan     []string     `json:"plan"`
	Warnings []string     `json:"warnings,omitempty"`
	Nodes    []ChangeNode `json:"nodes"`
	// Canary is the node on trial, if any.
	Canary  string  `json:"canary,omitempty"`
	Seconds float64 `json:"seconds"` // since this node learned of it
}

// ChangeNode is one node's progress with a change.
type ChangeNode struct {
	Name      string  `json:"name"`
	Adopted   bool    `json:"adopted"` // its bases are lowered where the change lowers them
	Acked     bool    `json:"acked"`   // and nothing above them is lent
	InForce   bool    `json:"in_force"`
	AgeMillis float64 `json:"age_ms"` // of its newest row; -1 when none
	Waits     string  `json:"waits,omitempty"`
}

// Change asks the node for a change, or for its plan.
func (c *Client) Change(ctx context.Context, r ChangeRequest) (Change, error) {
	return post[Change](ctx, c, "/v1/apply", r)
}

// Progress asks how far an epoch (VERSION-HASH) is; empty means the newest.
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
