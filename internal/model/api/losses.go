package api

import (
	"context"
	"time"
)

// The routes for losses.
const (
	LossesPath       = "/v1/losses"
	AcceptLossesPath = "/v1/losses/accept"
)

// Losses lists the occasions on which counts, overrides or bills may have been lost, oldest first.
type Losses struct {
	Losses []Loss `json:"losses"`
}

// Loss is one such occasion. All nodes know it under the same ID.
type Loss struct {
	ID string `json:"id"`
	// Kind is what may be missing: secrets, overrides, key-counts, allowances, usage, bill or gaps.
	Kind string `json:"kind"`
	// State is open, accepted or expired. Only an open loss raises the alarm.
	State string `json:"state"`
	Cause string `json:"cause"`
	// From and To bound the time whose records may be missing. From is absent if it is not known.
	From time.Time `json:"from,omitzero"`
	To   time.Time `json:"to"`
	// Expires is when the missing records no longer matter. It is absent if they have no end.
	Expires time.Time `json:"expires,omitzero"`
}

// The states of a loss.
const (
	LossOpen     = "open"
	LossAccepted = "accepted"
	LossExpired  = "expired"
)

// AcceptLosses names the losses that an operator accepts. It needs either field.
type AcceptLosses struct {
	IDs []string `json:"ids,omitempty"`
	// All accepts every open loss that the node knows.
	All bool `json:"all,omitempty"`
}

// Losses returns the losses that the node knows.
func (c *Client) Losses(ctx context.Context) (Losses, error) {
	return get[Losses](ctx, c, LossesPath, nil)
}

// AcceptLosses returns the losses that were open, and are now accepted.
func (c *Client) AcceptLosses(ctx context.Context, r AcceptLosses) (Losses, error) {
	return post[Losses](ctx, c, AcceptLossesPath, r)
}
