package accounts

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/internal/cluster/peer"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/core/chunked"
	"github.com/subak-io/subak/internal/durable"
	"github.com/subak-io/subak/internal/durable/parts"
	"github.com/subak-io/subak/internal/gateway/pricing"
	"github.com/subak-io/subak/internal/gateway/spending"
)

func oneOfTwo(name string) *Bills {
	cfg := &config.Config{}
	cfg.Node.Name = name
	other := map[string][]string{"a": {"b"}, "b": {"a"}}[name]
	return NewBills(BillsDeps{Config: cfg, RPC: &peer.RPC{}, Cluster: parts.Cluster{Leaving: func() bool { return false }, Peers: func() []string { return other }}})
}

// stalledLink connects node a to node b, which does not respond before the time until.
type stalledLink struct {
	until time.Time
	older bool // b runs an older release, with chunked messages but no RPC
	serve func(from string, stream io.ReadWriteCloser)
}

func (l *stalledLink) OnStream(serve func(string, io.ReadWriteCloser)) { l.serve = serve }

func (l *stalledLink) OpenStream(ctx context.Context, _ string) (io.ReadWriteCloser, error) {
	if l.older {
		return nil, errors.ErrUnsupported
	}
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-time.After(time.Until(l.until)):
	}
	near, far := net.Pipe()
	go l.serve("a", far)
	return near, nil
}

func (l *stalledLink) connect(t *testing.T, a, b *Bills) {
	a.deps.RPC.Connect(l)
	b.deps.RPC.Connect(l)
	a.transport.send = func(_ string, tag chunked.Tag, data []byte) {
		if !l.older {
			t.Error("a chunked message was sent to a peer that has the RPC")
		}
		if !time.Now().Before(l.until) {
			b.transport.receive("a", tag, data)
		}
	}
	b.transport.send = func(_ string, tag chunked.Tag, data []byte) { a.transport.receive("b", tag, data) }
	go b.transport.serveChunked(t.Context())
}

func TestANodeThatStopsWaitsForAPeerThatStalls(t *testing.T) {
	for _, older := range []bool{false, true} {
		for stall, want := range map[time.Duration]int{0: 1, durable.HandOverMax - time.Second: 1, time.Hour: 0} {
			t.Run(fmt.Sprintf("older %t, stalls %v", older, stall), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					a, b, began := oneOfTwo("a"), oneOfTwo("b"), time.Now()
					(&stalledLink{until: began.Add(stall), older: older}).connect(t, a, b)
					a.Spending.Add(began, &spending.Call{Team: "search", Tokens: pricing.Tokens{pricing.Input: 1}})
					ctx, cancel := context.WithTimeout(t.Context(), durable.HandOverMax)
					defer cancel()
					err := a.HandOver(ctx)
					bill, _ := b.Spending.Sum(b.Spending.Month(began))
					if took := time.Since(began); len(bill.Lines) != want || (err == nil) != (want > 0) || took > min(stall+repeatEvery, durable.HandOverMax) {
						t.Errorf("the peer has %d lines after %v, want %d", len(bill.Lines), took, want)
					}
					time.Sleep(time.Minute) // let the idle streams time out
				})
			})
		}
	}
}
