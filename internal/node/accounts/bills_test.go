package accounts

import (
	"context"
	"fmt"
	"io"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/gossip/wire"
	"github.com/subak-io/subak/internal/base/clock"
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
	serve func(from string, stream io.ReadWriteCloser)
}

func (l *stalledLink) OnStream(serve func(string, io.ReadWriteCloser)) { l.serve = serve }

func (l *stalledLink) OpenStream(ctx context.Context, _ string) (io.ReadWriteCloser, error) {
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-time.After(time.Until(l.until)):
	}
	near, far := net.Pipe()
	go l.serve("a", far)
	return near, nil
}

func (l *stalledLink) connect(a, b *Bills) {
	a.deps.RPC.Connect(l)
	b.deps.RPC.Connect(l)
}

func TestANodeThatStopsWaitsForAPeerThatStalls(t *testing.T) {
	for stall, want := range map[time.Duration]int{0: 1, durable.HandOverMax - time.Second: 1, time.Hour: 0} {
		t.Run(fmt.Sprint("stalls ", stall), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a, b, began := oneOfTwo("a"), oneOfTwo("b"), time.Now()
				(&stalledLink{until: began.Add(stall)}).connect(a, b)
				a.transport.send = func(string, chunked.Tag, []byte) { t.Error("a small bill was sent in chunks") }
				a.Spending.Add(began, &spending.Call{Team: "search", Tokens: pricing.Tokens{pricing.Input: 1}})
				ctx, cancel := context.WithTimeout(t.Context(), durable.HandOverMax)
				defer cancel()
				err := a.HandOver(ctx)
				bill, _ := b.Spending.Sum(b.Spending.Month(began))
				if took := time.Since(began); len(bill.Lines) != want || (err == nil) != (want > 0) || took > min(stall+500*time.Millisecond, durable.HandOverMax) {
					t.Errorf("the peer has %d lines after %v, want %d", len(bill.Lines), took, want)
				}
				time.Sleep(time.Minute) // let the idle streams time out
			})
		})
	}
}

// connectChunked lets from send chunked messages to its peer at the real rate, and loses the first chunk of a
// message of several. It returns the size of the largest message so far.
func connectChunked(t *testing.T, from, to *Bills) (largest func() int) {
	var mu sync.Mutex // stands for the main loops
	var size int
	receiver := chunked.New(nil)
	to.transport.listen(receiver)
	sender := chunked.New(func(_ string, part wire.Parcel) {
		lost := size < part.Total && len(part.Part) < part.Total
		size = max(size, part.Total)
		if !lost {
			receiver.Receive(time.Now().UnixNano(), from.deps.Config.Node.Name, &part)
		}
	})
	from.transport.send = func(peer string, tag chunked.Tag, data []byte) {
		mu.Lock()
		defer mu.Unlock()
		sender.Send(peer, tag, data)
	}
	go to.transport.serveChunked(t.Context())
	go func() {
		for clock.Sleep(t.Context(), 10*time.Millisecond) {
			mu.Lock()
			sender.Flush(time.Now().UnixNano())
			mu.Unlock()
		}
	}()
	return func() int {
		mu.Lock()
		defer mu.Unlock()
		return size
	}
}

func TestABillThatIsTooLargeForAnRPCReachesAPeer(t *testing.T) {
	const teams = 25_000
	for name, transfer := range map[string]func(t *testing.T, holder, other *Bills){
		"handed over": func(t *testing.T, holder, other *Bills) {
			(&stalledLink{}).connect(holder, other)
			ctx, cancel := context.WithTimeout(t.Context(), durable.HandOverMax)
			defer cancel()
			if err := holder.HandOver(ctx); err != nil {
				t.Error(err)
			}
		},
		"fetched": func(t *testing.T, holder, other *Bills) {
			(&stalledLink{}).connect(other, holder)
			holder.Spending.Seal(time.Now())
			other.Spending.Expect()
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			_ = other.Replicator.Run(ctx)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				holder, other, now := oneOfTwo("a"), oneOfTwo("b"), time.Now()
				largest := connectChunked(t, holder, other)
				connectChunked(t, other, holder)
				for i := range teams {
					name := fmt.Sprintf("%0*d", pricing.MaxNameBytes-1, i)
					holder.Spending.Add(now, &spending.Call{Team: "t" + name, Model: "m" + name, Tokens: pricing.Tokens{pricing.Input: 1}})
				}
				transfer(t, holder, other)
				// A part is sent as base64.
				if bill, _ := other.Spending.Sum(other.Spending.Month(now)); len(bill.Lines) != teams || largest()*3/4 <= peer.MaxMessage {
					t.Errorf("the peer has %d of %d lines, after a message of %d bytes", len(bill.Lines), teams, largest())
				}
				time.Sleep(time.Minute) // let the idle streams time out
			})
		})
	}
}
