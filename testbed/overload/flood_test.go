//go:build overload

package overload

import (
	"context"
	"flag"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/procfs"

	"github.com/subak-io/subak/internal/admin/scaffold"
	"github.com/subak-io/subak/internal/admin/snippet"
)

var floodFor = flag.Duration("flood", 40*time.Second, "how long each job is flooded")

const (
	floodRate = 450 // requests per second for each job
	// The clients of a proxy, and of a node that only decides. More would exhaust this process's own
	// descriptors. Without a bound on requests in flight, the visitors exceed descriptorsMax.
	visitors, checkers = 3000, 100
	floodDisk          = 16 << 20
	// One descriptor for each visitor, one for each request that memoryLimit allows, and the node's own.
	descriptorsMax = visitors + 2048 + 64
)

// flooded is a site under a flood, with the peaks of its node so far.
type flooded struct {
	*site
	clients      int
	stop         func() map[int]int
	statuses     map[int]int
	memory, disk int64
	descriptors  int
}

func (f *flooded) measure() {
	if ended, _ := f.nodes[0].Ended(); ended {
		f.t.Fatalf("%v\n%s", f.nodes[0].Failure(), f.read("subak.log"))
	}
	proc, err := procfs.NewProc(f.nodes[0].PID())
	check(f.t, err)
	status, err := proc.NewStatus()
	check(f.t, err)
	descriptors, err := proc.FileDescriptorsLen()
	check(f.t, err)
	f.memory, f.disk, f.descriptors = int64(status.VmHWM), max(f.disk, f.diskUsed()), max(f.descriptors, descriptors)
}

func TestEveryJobSurvivesAFloodWithAStalledOrigin(t *testing.T) {
	var all []*flooded
	for _, job := range scaffold.Jobs() {
		flags, clients := []string(nil), checkers
		if slices.Contains(job.Asks, scaffold.Backend) {
			flags, clients = []string{"--backend", stalledOrigin(t)}, visitors
		}
		all = append(all, &flooded{site: newSite(t, job.Name, floodDisk, flags), clients: clients})
	}
	for _, proxy := range snippet.Proxies() {
		all = append(all, &flooded{site: newSite(t, proxy, floodDisk, nil), clients: checkers})
	}
	for _, f := range all {
		send := f.sender()
		f.stop = offer(t, floodRate, f.clients, func(ctx context.Context, n int) int { return send(ctx, n, false) })
	}
	// A busy machine sends fewer requests, so the flood can need longer to use up the burst of each log.
	unsampled := func(f *flooded) bool {
		return *floodFor >= 20*time.Second && !strings.Contains(f.read("refused.log"), `"omitted":`)
	}
	for end := time.Now().Add(*floodFor); time.Since(end) < 0 || time.Since(end) < time.Minute && slices.ContainsFunc(all, unsampled); time.Sleep(time.Second) {
		for _, f := range all {
			f.measure()
		}
	}
	var stopping sync.WaitGroup
	for _, f := range all {
		stopping.Go(func() { f.statuses = f.stop() })
	}
	stopping.Wait()
	for _, f := range all {
		f.measure()
		t.Logf("%-10s %3d MiB, %4.1f MiB of disk, %4d descriptors; responses by status: %v", f.job, f.memory>>20, float64(f.disk)/(1<<20), f.descriptors, f.statuses)
		if f.memory > memoryLimit || f.disk > floodDisk*4/5 || f.descriptors > descriptorsMax {
			t.Errorf("%s exceeds a bound", f.job)
		}
		if f.statuses[0] > 0 || f.statuses[http.StatusTooManyRequests] == 0 {
			t.Errorf("%s left requests without a response, or refused none", f.job)
		}
		if unsampled(f) {
			t.Errorf("%s: the access log does not say that it has omitted refusals", f.job)
		}
	}
	for _, f := range all {
		f.awaitService()
	}
}
