package node

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/subak-io/subak/enforce/envoy/quota"
	"github.com/subak-io/subak/internal/api"
	"github.com/subak-io/subak/internal/core"
)

// lossFor is how long the alarm for a loss lasts. Nothing that the node can see ends it.
const lossFor = time.Hour

const mishapsMax = 16

// mishaps keeps an alarm raised for a while after an event. It is safe for concurrent use.
type mishaps struct {
	mu   sync.Mutex
	list []mishap
}

type mishap struct {
	kind         api.AlarmKind
	about, words string // a later one about the same replaces it
	until        int64
}

func (m *mishaps) note(x mishap) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.list = slices.DeleteFunc(m.list, func(y mishap) bool { return y.kind == x.kind && y.about == x.about })
	m.list = append(m.list[max(0, len(m.list)-mishapsMax):], x)
}

func (m *mishaps) alarms(now int64) (list []api.Alarm) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, kind := range []api.AlarmKind{api.AlarmLoss, api.AlarmReport} {
		var words []string
		for _, x := range m.list {
			if x.kind == kind && now < x.until {
				words = append(words, x.words)
			}
		}
		list = append(list, api.AlarmOf(kind, words)...)
	}
	return list
}

func (n *Node) noteLoss(words string) {
	n.mishaps.note(mishap{api.AlarmLoss, words, words, n.clock.Now() + int64(lossFor)})
}

// cutFor is how long the alarm outlasts a report that was cut.
const cutFor = 5 * time.Minute

func (n *Node) noteCut(c quota.Cut) {
	class := c.Budget + "/" + c.Class
	n.mishaps.note(mishap{api.AlarmReport, class, fmt.Sprintf("the proxy %+q reported %d admitted units of %s, but its quotas allowed %d, and only those are counted; "+
		"fix: correct that proxy's reports", c.Holder, c.Reported, class, c.Believed), n.clock.Now() + int64(cutFor)})
}

// noteFileFaults reports the files that were torn or missing at the start.
func (n *Node) noteFileFaults() {
	if n.state == nil {
		return
	}
	const mended = "cluster.data_dir: a file was torn or missing; nothing is lost, because its spare stood in"
	ledger := n.state.Fault()
	switch {
	case ledger.Lost:
		n.noteLoss(fmt.Sprintf("%v, and no spare is left: this node has forgotten the configuration in force. "+
			"Without peers that remember it, what `subak apply` had changed is undone; fix: check `subak status`, and apply it again", ledger.Err))
	case ledger.Err != nil:
		n.log.Warn(mended, "err", ledger.Err)
	}
	var err error
	if dir := n.accounts.allowances; dir != nil {
		err = dir.Fault().Err
	}
	// The allowances of a remembered epoch have been saved, even if their whole directory is gone.
	remembered := n.state.Found() && slices.ContainsFunc(n.core.Budgets(), func(b *core.Budget) bool { return b.Allowance() != nil })
	switch {
	case n.accounts.stored != nil && n.accounts.stored.Outdated:
		n.noteLoss("this node could not save the allowances before it stopped, and has forgotten what was spent since. " +
			"Without peers that remember it, that can be spent again; fix: check the counts in `subak top`")
	case n.accounts.stored == nil && (err != nil || remembered):
		n.noteLoss(fmt.Sprintf("%v, and no spare is left: this node has forgotten what was spent of the allowances. "+
			"Without peers that remember it, they can be spent again; fix: check the counts in `subak top`",
			cmp.Or(err, fmt.Errorf("the state in %s is missing", n.allowanceDir()))))
	case err != nil:
		n.log.Warn(mended, "err", err)
	}
}
