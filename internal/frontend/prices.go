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

// pricePollEvery is the polling interval for the price table file. A change takes effect once two
// polls have seen it.
const pricePollEvery = 2 * time.Second

// prices holds the current model prices, and reloads them when the configuration or the price table
// file changes.
type prices struct {
	pricing.Prices
	log       *slog.Logger
	fileNamed chan struct{} // signalled when a configuration names a price table file

	mu      sync.Mutex // guards the fields below
	cfg     *config.Config
	watch   *filewatch.Set // nil without a price table file
	digest  uint64         // hash of the current prices
	problem string         // why the price table file could not be loaded, or ""
}

// planPrices reads the price table, and adds the step that activates it. It reads during planning,
// because reading can fail and the steps of a change must not. If the same file was loaded before,
// a read error keeps the previous table, so that a file in the middle of being replaced does not
// block other changes.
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
		p.cfg = cfg
		p.watch = watch
		p.problem = problem
		p.setLocked(table)
		if watch != nil && len(p.fileNamed) == 0 {
			p.fileNamed <- struct{}{}
		}
	})
	return nil
}

// setLocked activates the prices of p.cfg combined with table, which may be nil.
func (p *prices) setLocked(table *pricing.Table) {
	list := p.cfg.PriceList(table)
	p.Store(list)
	if list != nil && len(p.cfg.Prices.Providers) == 0 {
		// The digest is compared between nodes. The providers here are derived from this node's
		// backends, which may differ between nodes on purpose, so exclude them.
		written := *list
		list = &written
		written.Providers = nil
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

// poll reloads the price table if its file has changed. It reads the file without holding p.mu,
// because the node's main loop takes that lock to report the status.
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
	case p.cfg != cfg: // a reload has read the file meanwhile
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
