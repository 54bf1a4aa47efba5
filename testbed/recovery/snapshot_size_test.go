//go:build recovery

package recovery

import (
	"encoding/binary"
	"flag"
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"net/http"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/atomicfile"
	"github.com/subak-io/subak/internal/cluster/snapshot"
	"github.com/subak-io/subak/internal/durable"
	"github.com/subak-io/subak/internal/keylimit/table"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/fleet"
)

var snapshotKeys = flag.Int("snapshot-keys", 200_000, "keys in the test of a large snapshot; the manual's figures have a million")

// writeManyCounts writes a snapshot with one count for each of many keys, because sending that many
// requests would take far too long. Each chunk of the snapshot has the format of a node's counts
// file.
func writeManyCounts(out io.Writer, keys int) error {
	le := binary.LittleEndian
	block := func(chunk []byte, slot, counts int) []byte {
		body := le.AppendUint64(nil, uint64(time.Now().UnixMilli()))
		for range counts {
			body = le.AppendUint32(le.AppendUint64(body, table.First(slot)+1+rand.Uint64N(table.First(1)-1)), 2)
			body = append(le.AppendUint64(le.AppendUint64(body, 1), uint64((24*time.Hour).Milliseconds())), 0, 0)
		}
		return append(le.AppendUint32(le.AppendUint32(chunk, uint32(len(body))), crc32.ChecksumIEEE(body)), body...)
	}
	w, err := snapshot.NewWriter(out, snapshot.Header{Cluster: "fleet", Taken: time.Now(), Since: time.Now()})
	for slot := 0; slot < table.Slots && err == nil; {
		chunk := []byte("subak key counts 1\n")
		for ; slot < table.Slots && len(chunk) < durable.ChunkSize; slot++ {
			if counts := keys*(slot+1)/table.Slots - keys*slot/table.Slots; counts > 0 {
				chunk = block(chunk, slot, counts)
			}
		}
		err = w.Add(snapshot.Chunk{Kind: durable.KeyCounts, Data: block(chunk, 0, 0)})
	}
	if err != nil {
		return err
	}
	return w.Close(snapshot.Trailer{})
}

func TestALargeSnapshotIsRestoredAndSavedInLittleMemoryWhileTrafficGoesOn(t *testing.T) {
	t.Parallel()
	keys, dir := *snapshotKeys, t.TempDir()
	f := fleet.New(t, fmt.Sprintf(`nodes: [{name: a}, {name: b}, {name: c}]
node: {key_wait: 1s, key_table: %d}
budgets: [{name: origin, limit: 30000/s}]
key_limits: [{name: day, per: {header: X-Key}, limit: 1M/day}]`, 2*keys+10_000)+fleet.ListenerConfig)
	f.Patience = 2 * time.Minute
	nodes := f.Start(firstWithDisk(), "a", "b", "c")
	(&keyFleet{Fleet: f, t: t}).awaitCounting(nodes...)
	if err := atomicfile.Stream(filepath.Join(dir, "made"), func(out io.Writer) error { return writeManyCounts(out, keys) }); err != nil {
		t.Fatal(err)
	}
	idle := map[string]int{}
	for _, n := range nodes {
		idle[n.Name] = peakMiB(t, n)
	}

	var saved api.Snapshot
	measureUnderTraffic(t, nodes, "restore", func() { nodes[0].MustRun("snapshot", "restore", filepath.Join(dir, "made")) })
	measureUnderTraffic(t, nodes, "save", func() { saved = runJSON[api.Snapshot](t, nodes[0], "snapshot", "save", filepath.Join(dir, "saved")) })
	var items int64
	for _, k := range saved.Kinds {
		if k.Kind == durable.KeyCounts {
			items = k.Items
		}
	}
	t.Logf("%d keys: saved %d counts in %d MiB", keys, items, saved.Bytes>>20)
	if items < int64(keys) {
		t.Error("counts are missing")
	}
	for _, n := range nodes {
		tableMiB := n.Status().Keys.Bytes >> 20
		beyond := peakMiB(t, n) - idle[n.Name] - tableMiB
		t.Logf("%s: %d MiB before, a table of %d MiB, and at most %d MiB beyond both", n.Name, idle[n.Name], tableMiB, beyond)
		if beyond >= 100 {
			t.Error("that is too much")
		}
	}
}

// measureUnderTraffic logs the time that work takes. It fails if a request is not admitted meanwhile.
func measureUnderTraffic(t *testing.T, nodes []*fleet.Node, what string, work func()) {
	cpu := func() (sum float64) {
		for _, n := range nodes {
			seconds, _ := n.Metric("process_cpu_seconds_total")
			sum += seconds
		}
		return sum
	}
	var traffic sync.WaitGroup
	var done atomic.Bool
	var requests, failed int
	var slowest time.Duration
	stop := func() { done.Store(true); traffic.Wait() }
	defer stop()
	cpuBefore, start := cpu(), time.Now()
	traffic.Go(func() {
		for ; !done.Load(); requests++ {
			sent := time.Now()
			if nodes[requests%len(nodes)].Check(http.Header{"X-Key": {fmt.Sprint("k", requests%50)}}) != http.StatusOK {
				failed++
			}
			slowest = max(slowest, time.Since(sent))
			_ = rig.Sleep(t.Context(), 5*time.Millisecond)
		}
	})
	work()
	took := time.Since(start)
	stop()
	t.Logf("%s: %v, and %.1f s of CPU at all nodes; the slowest of %d requests took %v", what, took.Round(time.Millisecond), cpu()-cpuBefore, requests, slowest.Round(time.Millisecond))
	if failed > 0 {
		t.Errorf("%d requests were not admitted", failed)
	}
}
