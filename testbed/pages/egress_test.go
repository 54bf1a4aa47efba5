//go:build pages

package pages

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/load"
	"github.com/subak-io/subak/internal/sim/origin"
	"github.com/subak-io/subak/internal/sim/rig"
)

const (
	bytesPerSecond = 10_000_000
	smallBytes     = 50_000
	largeBytes     = 1 << 30 // more than the limit allows in a run
	smallWithin    = 500 * time.Millisecond
	// The third download begins when the first two have run alone for this long.
	thirdAfter = 10 * time.Second
)

func TestASmallResponseAndAThirdDownloadGetThroughBesideTwoDownloads(t *testing.T) {
	s := setup{
		nodes: 3, limit: 100,
		bytes: fmt.Sprintf("{name: bytes, limit: %dMB/s, %s}", bytesPerSecond/1_000_000, twoClasses),
		listener: "budget: origin, egress: {budget: bytes, class: second}, " +
			`rules: [{match: {path: "/first/*"}, budget: origin, egress: {budget: bytes, class: first}}]`,
	}
	cluster, single := s.start(t)
	got, one := atBoth(cluster, single, func(at *site) *downloads { return at.download(t) })
	got.review(t, cluster.name)
	one.review(t, single.name)
	if got.smallWhole < got.small || got.slowest >= smallWithin {
		t.Errorf("%d of %d small responses arrived, the slowest in %s; want all in under %s", got.smallWhole, got.small, got.slowest, smallWithin)
	}
	// Each node is guaranteed a third of the second class's 40 %. That is 40 % of what each of three
	// downloads gets at one node, and the check leaves half of it for the time until capacity has moved.
	if 5*got.third.Bytes < one.third.Bytes {
		t.Errorf("the third download got %d bytes, want a fifth of the %d at one node", got.third.Bytes, one.third.Bytes)
	}
}

// downloads is what the clients of one site received.
type downloads struct {
	start time.Time

	mu                sync.Mutex // guards what follows
	total             int64
	excess            int64 // the most by which total was ever above the limit times the time since start
	third             load.Transfer
	small, smallWhole int
	slowest           time.Duration
}

// download runs two downloads at the first node, and later one at the third. After the warm-up, it
// requests a small response of the first class at the second node every second.
func (s *site) download(t *testing.T) *downloads {
	d := &downloads{start: time.Now()}
	ctx, cancel := context.WithTimeout(t.Context(), warmUp+measured)
	defer cancel()
	get := func(after time.Duration, node int, class string, bytes int64) load.Transfer {
		_ = rig.Sleep(ctx, after) // if ctx ends, so does the download
		got, err := load.Download(ctx, nil, fmt.Sprintf("http://%s/%s/file?%s=%d", s.front(node), class, origin.BytesParameter, bytes), d.received)
		if err != nil {
			t.Errorf("%s: %d bytes at node %d: %v", s.name, bytes, node, err)
		}
		return got
	}
	var wg sync.WaitGroup
	wg.Go(func() { get(0, 0, "second", largeBytes) })
	wg.Go(func() { get(0, 0, "second", largeBytes) })
	wg.Go(func() { d.third = get(thirdAfter, 2, "second", largeBytes) })
	for at := warmUp; at < warmUp+measured-time.Second; at += time.Second {
		wg.Go(func() { d.addSmall(get(at, 1, "first", smallBytes)) })
	}
	wg.Wait()
	return d
}

func (d *downloads) received(bytes int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.total += int64(bytes)
	d.excess = max(d.excess, d.total-int64(bytesPerSecond*time.Since(d.start).Seconds()))
}

func (d *downloads) addSmall(got load.Transfer) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.small++
	if got.Status == http.StatusOK && got.Whole && got.Bytes == smallBytes {
		d.smallWhole++
	}
	d.slowest = max(d.slowest, got.Took)
}

// review logs the results, and checks the bound of the byte budget. It checks at the clients, because
// the nodes read ahead from the origin, and only windows that begin with the run, because a client may
// read late.
func (d *downloads) review(t *testing.T, name string) {
	t.Helper()
	t.Logf("%s: %d of %d small responses whole, the slowest in %s; the third download got %.2f MB/s; %.0f %% of the limit in use", name,
		d.smallWhole, d.small, d.slowest.Round(time.Millisecond), float64(d.third.Bytes)/d.third.Took.Seconds()/1e6,
		100*float64(d.total)/bytesPerSecond/(warmUp+measured).Seconds())
	if allowed := int64(bytesPerSecond * burst.Seconds()); d.excess > allowed {
		t.Errorf("%s: the clients got %d bytes above limit * window, and %d are allowed", name, d.excess, allowed)
	}
}
