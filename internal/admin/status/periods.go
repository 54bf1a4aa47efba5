package status

import (
	"cmp"
	"time"

	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/model/api"
)

// Periods looks up the period in which a limit was configured, so that 100/min is not displayed as
// 1.7/s. The zero value is ready for use. It is not safe for concurrent use.
type Periods struct {
	file    *config.Config
	written map[string]time.Duration // by budget
}

// Seconds returns the length of the period in which a budget's limit is written, such as 60 for
// 100/min, or 0 for a per-second limit. The config epoch does not store the period of a budget
// whose burst is one second, so for such a budget Seconds takes the period from the node's
// configuration file.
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
			// Take the period from the file only for budgets whose period the config epoch does not
			// store. For other budgets the epoch is authoritative, since `subak apply` may have
			// changed the period without changing the file.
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
