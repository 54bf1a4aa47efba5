package tokens

import (
	"context"
	"log/slog"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/subak-io/subak"
)

// doorAddress is a log that passes on the address of the node's listener.
type doorAddress struct {
	slog.Handler
	found chan string
}

func (doorAddress) Enabled(context.Context, slog.Level) bool { return true }

func (d doorAddress) WithAttrs([]slog.Attr) slog.Handler { return d }

func (d doorAddress) Handle(_ context.Context, r slog.Record) error {
	for a := range r.Attrs {
		if r.Message == "door opens" && a.Key == "address" {
			d.found <- a.Value.String()
		}
	}
	return nil
}

func TestARealNodeChargesWhatTheProviderReports(t *testing.T) {
	provider := httptest.NewServer(&Provider{})
	defer provider.Close()
	const single = "cluster: {name: c, single: true}\nnode: {name: a}\nnodes: [{name: a}]\ngossip: {listen: 127.0.0.1:0}\nadmin: {listen: 127.0.0.1:0}\n"
	door := doorAddress{slog.DiscardHandler, make(chan string, 1)}
	node, err := subak.Open(t.Context(), subak.YAML(single+Policy("127.0.0.1:0", provider.Listener.Addr().String())), subak.Options{Log: slog.New(door)})
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close(context.Background())
	if len(door.found) == 0 {
		t.Fatal("the node did not log its listener's address")
	}
	p := play{gateways: []string{<-door.found}, client: *provider.Client(), result: Scene{}.newResult()}
	defer p.client.CloseIdleConnections()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for pause := time.Duration(0); p.result.Tokens() == 0; sleep(ctx, pause) { // the buckets begin empty
		if pause, err = p.try(ctx, &caller{team: "search"}, call{700, 77}); err != nil {
			t.Fatal(err)
		}
	}
	families, err := node.Metrics().Gather()
	paid := 0.0
	for _, f := range families {
		for _, m := range f.GetMetric() {
			if f.GetName() == "budget_gate_measured_units_total" {
				paid += m.GetCounter().GetValue()
			}
		}
	}
	if paid != 777 {
		t.Errorf("paid %v, want 777 (%v)", paid, err)
	}
}
