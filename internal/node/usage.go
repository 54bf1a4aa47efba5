package node

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/core/allowance"
	"github.com/subak-io/subak/internal/epoch"
	"github.com/subak-io/subak/internal/state"
	"github.com/subak-io/subak/internal/usage"
)

// accounts is the durable side of tenants and allowances. Its directories inside
// cluster.data_dir are made when they are first needed.
type accounts struct {
	on    atomic.Bool   // some budget has a fair class or an allowance
	begun chan struct{} // gets a value when on is set
	totals
	courier *courier

	// Owned by the loop.
	allowances *state.Dir
	stored     *allowance.Stored
	saveErr    error
}

// openUsage reads what former lives have counted. The data directory must be locked.
func (n *Node) openUsage() error {
	u := &n.accounts
	u.begun, u.courier = make(chan struct{}, 1), newCourier(n)
	n.openTotals()
	if _, err := os.Stat(n.allowanceDir()); n.state == nil || errors.Is(err, os.ErrNotExist) {
		return nil
	}
	err := n.openAllowances()
	if err == nil {
		_, err = u.allowances.Load(&u.stored)
	}
	if errors.Is(err, state.ErrTorn) {
		u.stored = nil // noteFileFaults raises the alarm
	} else if err != nil {
		return stateError(err)
	}
	if s := (&allowance.Stored{Outdated: true}); u.stored == nil && u.allowances.LoadAside(outdatedFile, s) {
		u.stored = s
	}
	return nil
}

func (n *Node) allowanceDir() string { return filepath.Join(n.cfg.Cluster.DataDir, "allowances") }

func (n *Node) openAllowances() (err error) {
	if n.accounts.allowances == nil {
		n.accounts.allowances, err = state.Open(n.allowanceDir(), n.cfg.Cluster.Name, n.cfg.Node.Name)
	}
	return err
}

// coreUsage connects a new core. A provisional one saves nothing.
func (n *Node) coreUsage() core.Usage {
	u := &n.accounts
	c := core.Usage{Record: func(budget, class string, id epoch.TenantID, x enforce.TenantUse) {
		u.store.Add(usage.Class{Budget: budget, Name: class}, id,
			usage.Account{Name: x.Name, Requests: x.Requests, Used: x.Used, Refusals: x.Refusals, Refused: x.Refused})
	}}
	if n.state != nil && n.joiner == nil {
		c.SetAside = n.setAllowancesAside
		c.Stored, c.Save = u.stored, func(s allowance.Stored) error {
			if u.saveErr = n.openAllowances(); u.saveErr == nil {
				u.saveErr = u.allowances.Save(s)
			}
			u.stored, s.Outdated = &s, u.saveErr != nil // the next core must not take it for saved
			return u.saveErr
		}
	}
	return c
}

// follow notes whether budgets that were put in force need accounts.
func (u *accounts) follow(budgets []*core.Budget) {
	on := slices.ContainsFunc(budgets, func(b *core.Budget) bool { return len(b.Divisions) > 0 || b.Allowance() != nil })
	if u.on.Store(on); on {
		select {
		case u.begun <- struct{}{}:
		default:
		}
	}
}

// closeUsage saves the last counts. The loop and the doors must have stopped.
func (n *Node) closeUsage() error {
	if n.accounts.on.Load() {
		n.core.CloseUsage(n.clock.Now())
	}
	err := n.closeTotals()
	if n.accounts.saveErr != nil {
		err = errors.Join(err, stateError(fmt.Errorf("the allowances were not saved, so a restart loses as much as after a crash: %w", n.accounts.saveErr)))
	}
	if n.accounts.allowances == nil {
		return err
	}
	return errors.Join(err, n.accounts.allowances.Close())
}
