package node

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/internal/api"
	"github.com/subak-io/subak/internal/calendar"
	"github.com/subak-io/subak/internal/usage"
)

// usageEvery is the time between two saves of the totals, and so what a crash can lose.
const usageEvery = 5 * time.Second

// loggedEach is how many accounts share a line of the log. With one each, a journal would
// drop lines.
const loggedEach = 50

// totals is what the tenants have used. It is safe for concurrent use.
type totals struct {
	store                *usage.Store
	flushErr             atomic.Pointer[error] // nil while the disk works
	taken, given, logged atomic.Int64          // requests
}

func (t *totals) failure() error {
	if err := t.flushErr.Load(); err != nil {
		return *err
	}
	return nil
}

// endangered returns the requests whose counts a failing disk has not taken.
func (t *totals) endangered() int64 {
	if t.failure() == nil {
		return 0
	}
	return t.store.Unsaved()
}

func (n *Node) openTotals() {
	n.accounts.store = usage.NewStore(usage.Config{
		Dir: n.cfg.Cluster.DataDir, Node: n.cfg.Node.Name, Most: n.cfg.Usage.Tenants, Names: n.cfg.Usage.Names,
		Notify: func(x usage.Notice) {
			if n.log.Warn("usage files", "what", x.Words); x.Loss {
				n.noteLoss(x.Words)
			}
		},
	}, time.Now())
	_ = n.flushUsage() // it raises an alarm
}

// keepUsage saves the totals regularly and at midnight, when a month may end. What the disk
// does not take goes to a peer's.
func (n *Node) keepUsage(ctx context.Context) error {
	due := time.After(usageEvery)
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-n.accounts.begun:
		case <-due:
		}
		if due = nil; n.flushUsage() != nil {
			n.accounts.courier.pass(ctx, usage.UnsavedPart, true)
		}
		if n.accounts.on.Load() || n.accounts.failure() != nil {
			due = time.After(min(usageEvery, time.Until(calendar.Day.Start(time.Now(), 1))))
		}
	}
}

func (n *Node) flushUsage() error {
	err := n.accounts.store.Flush(time.Now())
	if err == nil {
		n.accounts.flushErr.Store(nil)
	} else {
		n.accounts.flushErr.Store(&err)
	}
	return err
}

func (n *Node) usageAlarms() []api.Alarm {
	err := n.accounts.failure()
	if err == nil {
		return nil
	}
	cause, _, _ := strings.Cut(err.Error(), "\n")
	return []api.Alarm{{Kind: api.AlarmUsage, Words: fmt.Sprintf("cannot save the tenants' usage (%s): new counts go to a peer with a disk, "+
		"or wait in memory, where a crash loses them; fix: free or replace the disk of cluster.data_dir", cause)}}
}

// closeTotals saves the totals for the last time, and logs those that would end with the process.
func (n *Node) closeTotals() error {
	u := &n.accounts
	if u.store == nil {
		return nil
	}
	err := n.flushUsage()
	level, why := slog.LevelWarn, "no other node has taken this usage; add it to the bill"
	switch {
	case err != nil:
		level, why = slog.LevelError, "this usage could not be saved; add it to the bill"
	case n.state != nil:
		why = "no other node has taken this usage; add it to the bill, unless this node starts again with its files"
	}
	for _, month := range u.store.Months(n.fleeting()) {
		n.logUsage(level, why, u.store.Detach(month, n.fleeting()))
	}
	if err != nil {
		return stateError(fmt.Errorf("cannot save the tenants' usage; the counts of %d requests went to other nodes, and those of %d to the log: %w",
			u.given.Load(), u.logged.Load(), err))
	}
	return nil
}

// fleeting is the part of the totals that ends with the node.
func (n *Node) fleeting() usage.Part {
	if n.cfg.Usage.HandOver {
		return usage.Whole
	}
	return usage.UnsavedPart
}

// logUsage writes the lines that the CSV would have, separated by spaces.
func (n *Node) logUsage(level slog.Level, why string, b *usage.Book, args ...any) {
	n.accounts.logged.Add(b.Requests())
	for lines := range slices.Chunk(strings.Fields(string(b.CSV(n.cfg.Node.Name)))[1:], loggedEach) {
		n.log.Log(context.Background(), level, why, append(slices.Clone(args), "csv", strings.Join(lines, " "))...)
	}
}
