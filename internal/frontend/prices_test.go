package frontend

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/gateway/pricing"
)

func TestABrokenTableLeavesThePreviousPricesInForce(t *testing.T) {
	file := filepath.Join(t.TempDir(), "prices.json")
	p := &prices{log: slog.New(slog.DiscardHandler), fileNamed: make(chan struct{}, 1)}
	load := func() error {
		e := &changeSet{deps: Deps{prices: p}}
		err := e.planPrices(&config.Config{Prices: &config.Prices{File: file}})
		e.do(nil)
		return err
	}
	write := func(text string) {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		p.poll()
		p.poll()
	}
	expect := func(when string, micro int64, problems int) {
		if got := p.Load().Lookup("m").Standard(pricing.Input).Times(1).CeilMicro(); got != micro || len(p.problems()) != problems {
			t.Errorf("%s: a token costs %d, with the problems %q", when, got, p.problems())
		}
	}
	if load() == nil {
		t.Error("a node starts without its table")
	}
	write(`{"m": {"input_cost_per_token": 1e-6, "output_cost_per_token": 0}}`)
	if err := load(); err != nil {
		t.Fatal(err)
	}
	write(`{"m": {"input_cost_per_token": 2e-6, "outp`)
	expect("cut off", 1, 1)
	if err := load(); err != nil {
		t.Errorf("the table stops a reload: %v", err)
	}
	expect("after a reload", 1, 1)
	write(`{"m": {"input_cost_per_token": 2e-6, "output_cost_per_token": 0}}`)
	expect("repaired", 2, 0)
}
