package status

import (
	"cmp"
	"time"

	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/model/api"
)

// Periods finds the time for which a limit was written, so that 100/min is not shown as 1.7/s.
// The zero value is ready. It has one owner.
type Periods struct {
	file    *config.Config
	written map[string]time.Duration // by budget
}

// Seconds returns a budget's period, or 0 for a second. The epoch has none for a budget with a
// burst of one second, so the node's file is asked too.
func (p *Periods) Seconds(file *config.Config, b *core.Budget) int64 {
	if t := b.Doc.Tenant; t != nil {
		return int64(cmp.Or(t.Period, b.Pace().Period, p.of(file)[t.Budget]) / time.Second)
	}
	return int64(cmp.Or(b.Pace().Period, p.of(file)[b.Name]) / time.Second)
}

func (p *Periods) of(file *config.Config) map[string]time.Duration {
	if p.file != file {
		p.file, p.written = file, map[string]time.Duration{}
		sizes := file.Sizes()
		for i := range file.Budgets {
			// A period that the epoch would have may since have been changed by subak apply.
			if b := &file.Budgets[i]; sizes[b.Name].Period == 0 {
				p.written[b.Name] = b.Limit.Period
			}
		}
	}
	return p.written
}

// shownUnit returns a budget's unit for [api.RateWords].
func (v *view) shownUnit(b *core.Budget) string {
	return api.InPeriod(b.Doc.Unit, v.periods.Seconds(v.File, b))
}
