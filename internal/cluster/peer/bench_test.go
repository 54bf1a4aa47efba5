package peer_test

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"testing"

	"github.com/subak-io/subak/gossip"
	"github.com/subak-io/subak/internal/cluster/peer"
)

// onLoopback runs encrypted gossip until the benchmark ends, with an RPC that has the method "discard".
func onLoopback(b *testing.B, name string, seeds ...string) (*gossip.Gossip, *peer.RPC) {
	g, err := gossip.New(gossip.Config{
		Cluster: "bench", Name: name, Listen: "127.0.0.1:0", Seeds: seeds, Keys: [][]byte{make([]byte, 32)}, Fingerprint: 1,
		Key: func([]byte) (string, [2]uint64, bool) { return "", [2]uint64{}, false },
	}, slog.New(slog.DiscardHandler), nil)
	if err != nil {
		b.Fatal(err)
	}
	rpc := &peer.RPC{}
	rpc.Handle("discard", func(context.Context, string, []byte) ([]byte, error) { return nil, nil })
	rpc.Connect(g)
	var running sync.WaitGroup
	running.Go(func() { g.Run(b.Context()) })
	b.Cleanup(running.Wait)
	return g, rpc
}

func BenchmarkCall(b *testing.B) {
	callee, _ := onLoopback(b, "callee")
	_, caller := onLoopback(b, "caller", callee.Addr())
	for attempt := 0; ; attempt++ { // each attempt waits briefly for the two nodes to find each other
		if _, err := caller.Call(b.Context(), "callee", "discard", nil); err == nil {
			break
		} else if attempt == 100 {
			b.Fatal(err)
		}
	}
	for _, size := range []int{100, peer.MaxMessage} {
		b.Run(fmt.Sprint(size, " bytes"), func(b *testing.B) {
			request := make([]byte, size)
			b.SetBytes(int64(size))
			for b.Loop() {
				if _, err := caller.Call(b.Context(), "callee", "discard", request); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
