package api

import "context"

// KeyTrafficPath is the route of [KeyTraffic].
const KeyTrafficPath = KeysPath + "traffic"

// KeyTraffic is the number of requests that each key limit has decided, over all nodes.
type KeyTraffic struct {
	// Nodes is how many nodes responded. Missing lists those that did not. Their requests are not included.
	Nodes   int      `json:"nodes"`
	Missing []string `json:"missing,omitempty"`
	// StepSeconds is the length of the intervals in each limit's Recent.
	StepSeconds int            `json:"step_seconds"`
	Limits      []LimitTraffic `json:"limits"`
}

// LimitTraffic is the traffic of one key limit.
type LimitTraffic struct {
	Name  string   `json:"name"`
	Plans []string `json:"plans,omitempty"`
	// Total counts the requests since each node started.
	Total Decisions `json:"total"`
	// Recent counts the requests in each interval of the last five minutes, newest first.
	Recent []Decisions `json:"recent,omitempty"`
}

// Decisions counts requests by their result.
type Decisions struct {
	Admitted int64 `json:"admitted,omitempty"`
	Refused  int64 `json:"refused,omitempty"` // in shadow mode, those that would have been refused
	// Queued counts the requests that had to wait for a key limit. They also count as admitted or refused.
	Queued int64 `json:"queued,omitempty"`
}

// Add adds other to d.
func (d *Decisions) Add(other Decisions) {
	d.Admitted += other.Admitted
	d.Refused += other.Refused
	d.Queued += other.Queued
}

// KeyTraffic returns the traffic of all key limits.
func (c *Client) KeyTraffic(ctx context.Context) (KeyTraffic, error) {
	return get[KeyTraffic](ctx, c, KeyTrafficPath, nil)
}
