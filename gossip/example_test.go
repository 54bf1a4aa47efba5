package gossip_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"log"
	"log/slog"
	"sync"
	"time"

	"github.com/subak-io/subak/gossip"
)

// In this example, a row is a sequence number followed by the name of its publisher.
func keyOfRow(row []byte) (publisher string, order [2]uint64, ok bool) {
	if len(row) <= 8 {
		return "", order, false
	}
	return string(row[8:]), [2]uint64{0, binary.BigEndian.Uint64(row)}, true
}

// Two nodes join over loopback and exchange rows. Any row may be lost, so a node publishes its
// entire state at every tick.
func Example() {
	ctx, stop := context.WithCancel(context.Background())
	var running sync.WaitGroup
	received := make(chan string)

	start := func(name string, seeds ...string) (addr string) {
		g, err := gossip.New(gossip.Config{
			Cluster: "example", Fingerprint: 1, Name: name, Listen: "127.0.0.1:0", Seeds: seeds, Key: keyOfRow,
		}, slog.New(slog.DiscardHandler), nil)
		if err != nil {
			log.Fatal(err)
		}
		running.Go(func() { _ = g.Run(ctx) }) // joins the seeds, and closes g when ctx ends
		running.Go(func() {
			tick := time.NewTicker(200 * time.Millisecond)
			defer tick.Stop()
			known := map[string]bool{}
			for seq := uint64(1); ; {
				select {
				case <-tick.C:
					g.Publish(append(binary.BigEndian.AppendUint64(nil, seq), name...), false)
					seq++
				case m := <-g.Inbox():
					if m.From != name && !known[m.From] {
						known[m.From] = true
						received <- name + " has a row of " + m.From
					}
				case <-ctx.Done():
					return
				}
			}
		})
		return g.Addr()
	}
	seed := start("ams")
	start("fra", seed)

	first, second := <-received, <-received
	fmt.Println(min(first, second))
	fmt.Println(max(first, second))
	stop()
	running.Wait()
	// Output:
	// ams has a row of fra
	// fra has a row of ams
}
