package rig

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/subak-io/subak/internal/model/api"
)

// AwaitReady waits until the given nodes (nil for all current members) are ready, see each other,
// agree on their view of the cluster and have activated their config epoch. After each poll it
// calls progress, if not nil, with the nodes that are not ready yet. It fails if a node crashes or
// ctx ends.
func (c *Cluster) AwaitReady(ctx context.Context, nodes []int, progress func(waiting []string)) error {
	if nodes == nil {
		nodes = c.Roster()
	}
	for {
		if err := c.Crashed(); err != nil {
			return err
		}
		waiting := c.unready(ctx, nodes)
		if len(waiting) == 0 {
			return nil
		}
		if progress != nil && ctx.Err() == nil {
			progress(waiting)
		}
		if err := Sleep(ctx, 2*pollEvery); err != nil {
			if errors.Is(err, context.DeadlineExceeded) {
				return fmt.Errorf("cluster: not ready in time: %s\n%s: %w", strings.Join(waiting, ", "), c.LastLines(8), err)
			}
			return err
		}
	}
}

// unready lists the nodes that are not ready, each with its reason.
func (c *Cluster) unready(ctx context.Context, nodes []int) (waiting []string) {
	reasons := make([]string, len(nodes))
	var wg sync.WaitGroup
	for k, i := range nodes {
		wg.Go(func() { reasons[k] = c.unreadyReason(ctx, i, nodes) })
	}
	wg.Wait()
	for k, why := range reasons {
		if why != "" {
			waiting = append(waiting, fmt.Sprintf("%s (%s)", c.Nodes[nodes[k]].Name, why))
		}
	}
	return waiting
}

func (c *Cluster) unreadyReason(ctx context.Context, i int, nodes []int) string {
	s, err := c.Client(i).Status(ctx)
	if err != nil {
		return "no response yet"
	}
	if !s.Ready {
		return s.Reason
	}
	seen := 0
	for _, k := range nodes {
		if slices.ContainsFunc(s.Members, func(m api.Member) bool { return m.Name == c.Nodes[k].Name && (m.Live || m.Self) }) {
			seen++
		}
	}
	switch {
	case seen < len(nodes):
		return fmt.Sprintf("sees %d of %d", seen, len(nodes))
	case s.Digests != 1:
		return fmt.Sprintf("%d different views", s.Digests)
	case !s.Epoch.Active:
		return "epoch not active"
	}
	return ""
}

// AwaitSeenAlive waits until the node with index by sees node i as alive.
func (c *Cluster) AwaitSeenAlive(ctx context.Context, i, by int) error {
	for {
		if err := c.Crashed(); err != nil {
			return err
		}
		members, err := c.Client(by).Members(ctx)
		for _, m := range members {
			if m.Name == c.Nodes[i].Name && m.Gossip == "alive" && m.Refused == "" {
				return nil
			}
		}
		if cause := Sleep(ctx, pollEvery); cause != nil {
			return fmt.Errorf("cluster: %s has not met %s: %w", c.Nodes[by].Name, c.Nodes[i].Name, errors.Join(cause, err))
		}
	}
}

// Crashed returns an error if a process ended unexpectedly.
func (c *Cluster) Crashed() error {
	for _, n := range c.Nodes {
		if err := n.Crashed(); err != nil {
			return err
		}
	}
	return nil
}

// LastLines returns the last log lines of every node that is running or has crashed.
func (c *Cluster) LastLines(lines int) string {
	var b strings.Builder
	for _, n := range c.Nodes {
		p := n.Process()
		if n.Alive() || n.Crashed() != nil {
			fmt.Fprintf(&b, "%s:\n%s\n", p.Name(), p.Last(lines))
		}
	}
	return b.String()
}
