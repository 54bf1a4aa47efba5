package api

import (
	"context"
	"time"
)

// The routes that list and accept possible data losses.
const (
	LossesPath       = "/v1/losses"
	AcceptLossesPath = "/v1/losses/accept"
)

// Losses lists the incidents in which counts, overrides or bills may have been lost, oldest first.
type Losses struct {
	Losses []Loss `json:"losses"`
}

// Loss is one incident of possible data loss. It has the same ID on all nodes.
type Loss struct {
	ID string `json:"id"`
	// Kind is the kind of data that may be missing: secrets, overrides, key-counts, allowances,
	// usage, bill or gaps.
	Kind string `json:"kind"`
	// State is open, accepted or expired. Only an open loss raises the alarm.
	State string `json:"state"`
	Cause string `json:"cause"`
	// Awaits lists the unreachable members that may have the data. Nothing is lost if they return, so
	// the alarm is unreachable rather than loss.
	Awaits []string `json:"awaits,omitempty"`
	// From and To bound the interval whose records may be missing. From is absent if it is unknown.
	From time.Time `json:"from,omitzero"`
	To   time.Time `json:"to"`
	// Expires is when the missing records stop mattering. It is absent if they never expire.
	Expires time.Time `json:"expires,omitzero"`
}

// The states of a loss.
const (
	LossOpen     = "open"
	LossAccepted = "accepted"
	LossExpired  = "expired"
)

// AcceptLosses names the data losses that an operator acknowledges. One of its fields must be set.
type AcceptLosses struct {
	IDs []string `json:"ids,omitempty"`
	// All accepts every open loss that the node knows.
	All bool `json:"all,omitempty"`
}

// Losses returns the losses that the node knows.
func (c *Client) Losses(ctx context.Context) (Losses, error) {
	return get[Losses](ctx, c, LossesPath, nil)
}

// AcceptLosses acknowledges data losses, and returns those that were open.
func (c *Client) AcceptLosses(ctx context.Context, r AcceptLosses) (Losses, error) {
	return post[Losses](ctx, c, AcceptLossesPath, r)
}
