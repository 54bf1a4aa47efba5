package frontend

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/subak-io/subak/internal/base/filewatch"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/gateway/pricing"
)

// pricePollEvery is the time between two looks at the table of prices. A change shows at the second.
const pricePollEvery = 2 * time.Second

// prices follows the prices of the configuration, and their table.
type prices struct {
	pricing.Prices
	log       *slog.Logger
	fileNamed chan struct{} // gets a value when a configuration names a table

	mu      sync.Mutex // guards the rest
	cfg     *config.Config
	watch   *filewatch.Set // nil without a table
	digest  uint64         // of the prices in force
	problem string         // why the table in force is not the file's
}

// planPrices reads the table now, because that can fail. A reload keeps a table that the node has
// read, so that a file which is being replaced does not stop other changes.
func (e *changeSet) planPrices(cfg *config.Config) error {
	p := e.deps.prices
	p.mu.Lock()
	defer p.mu.Unlock()
	if cfg == p.cfg {
		return nil
	}
	var watch *filewatch.Set
	if cfg.Prices != nil && cfg.Prices.File != "" {
		watch = filewatch.New(cfg.Prices.File)
	}
	table, err := cfg.Prices.ReadTable()
	problem := ""
	if err != nil && p.watch != nil && p.cfg.Prices.File == cfg.Prices.File {
		table, problem = p.Load().Table, err.Error()
	} else if err != nil {
		return fmt.Errorf("prices.file: %w", err)
	}
	e.steps = append(e.steps, func(starter) {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.cfg, p.watch, p.problem = cfg, watch, problem
		if p.setLocked(table); watch != nil && len(p.fileNamed) == 0 {
			p.fileNamed <- struct{}{}
		}
	})
	return nil
}

// setLocked puts the prices of p.cfg in force, with a table that may be nil.
func (p *prices) setLocked(table *pricing.Table) {
	list := p.cfg.PriceList(table)
	p.Store(list)
	if list != nil && len(p.cfg.Prices.Providers) == 0 {
		// Providers that follow from a node's own backends may differ on purpose.
		written := *list
		written.Providers, list = nil, &written
	}
	p.digest = list.Digest()
}

func (p *prices) run(ctx context.Context) error {
	var due <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-p.fileNamed:
		case <-due:
			p.poll()
		}
		due = time.After(pricePollEvery)
	}
}

// poll reads without the lock, which the node's loop needs for its status.
func (p *prices) poll() {
	p.mu.Lock()
	cfg, watch := p.cfg, p.watch
	p.mu.Unlock()
	if watch == nil || !watch.Changed() {
		return
	}
	table, err := cfg.Prices.ReadTable()
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.cfg != cfg: // a reload has read it
	case err != nil:
		p.problem = err.Error()
		p.log.Error("prices.file is not usable; the previous prices stay in force", "err", err)
	default:
		p.problem = ""
		p.setLocked(table)
		p.log.Info("prices.file has changed, and is in force", "file", cfg.Prices.File, "models", table.Len())
		if doubt := p.Load().ImplausiblePriceWarning(); doubt != "" {
			p.log.Warn("prices.file has an implausible price, which is in force", "problem", doubt)
		}
	}
}

func (p *prices) problems() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.problem == "" {
		return nil
	}
	return []string{"prices.file is not usable, so the previous prices stay in force: " + p.problem}
}
