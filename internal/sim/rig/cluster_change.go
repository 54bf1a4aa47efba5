package rig

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/subak-io/subak/internal/model/api"
)

// Edit is a change to the shared configuration. Zero values change nothing.
type Edit struct {
	Limit   int64   // requests/s
	Reserve []int64 // ppm, by class
	Roster  []int   // node indexes
	// Forget lists nodes to declare permanently dead, as subak forget does. It cannot be combined
	// with other changes.
	Forget []int
	// Revert allows the change to restore a configuration that was in force earlier.
	Revert bool
}

// Apply submits a change to the given node, like subak apply or subak forget, and returns once it
// is accepted; see [Cluster.AwaitChange]. A node refuses to forget a peer that it still considers
// alive, so Apply retries a refused Forget until ctx ends.
func (c *Cluster) Apply(ctx context.Context, node int, e Edit) (api.Change, error) {
	r, next := c.request(e)
	made, err := c.Client(node).Change(ctx, r)
	for err != nil && len(e.Forget) > 0 {
		if _, refused := errors.AsType[*api.Refused](err); !refused {
			break
		}
		if Sleep(ctx, 2*pollEvery) != nil {
			break // return the refusal, which is more informative than the context's error
		}
		made, err = c.Client(node).Change(ctx, r)
	}
	if err != nil {
		return made, fmt.Errorf("cluster: %w", err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.current = next
	return made, nil
}

// request returns the API request for an edit, and the shared configuration after the edit.
func (c *Cluster) request(e Edit) (api.ChangeRequest, sharedConfig) {
	c.mu.Lock()
	defer c.mu.Unlock()
	next := c.current.edited(e)
	r := api.ChangeRequest{Revert: e.Revert}
	for _, i := range e.Forget {
		r.Forget = append(r.Forget, c.cfg.Nodes[i].Name)
	}
	if len(e.Forget) == 0 {
		r.Name, r.File = "edit.yaml", c.cfg.edit(next, e)
	}
	return r, next
}

func (now sharedConfig) edited(e Edit) sharedConfig {
	now.limit = cmp.Or(e.Limit, now.limit)
	if len(e.Reserve) > 0 {
		now.reserve = e.Reserve
	}
	if len(e.Roster) > 0 {
		now.roster = slices.Clone(e.Roster)
	}
	if len(e.Forget) > 0 {
		now.roster = slices.DeleteFunc(slices.Clone(now.roster), func(i int) bool { return slices.Contains(e.Forget, i) })
	}
	return now
}

// AwaitChange polls the given node until it reports that the change is in force at every node.
func (c *Cluster) AwaitChange(ctx context.Context, node int, epoch string) (api.Change, error) {
	for {
		now, err := c.Client(node).Progress(ctx, epoch)
		switch {
		case err == nil && now.State == api.ChangeInForce:
			return now, nil
		case err == nil && now.State.Done():
			return now, fmt.Errorf("cluster: epoch %s is %s: %s", epoch, now.State, now.Reason)
		}
		if cause := Sleep(ctx, pollEvery/2); cause != nil {
			return now, fmt.Errorf("cluster: epoch %s is not in force, but %s: %s: %w", epoch, now.State, now.Reason, errors.Join(cause, err))
		}
	}
}
