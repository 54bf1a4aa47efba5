package nodes

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

const (
	kB, mB      = 1_000, 1_000_000
	egressLimit = 10 * mB

	oneClass   = "classes: [{name: batch, reserve: 100%}]"
	twoClasses = "classes: [{name: first, reserve: 60%}, {name: batch, reserve: 40%}]"
)

// files is a backend that responds at once with as many bytes as the query says. Like a backend
// that compresses, it does not announce the length.
type files struct{ http.Handler }

func (f files) RoundTrip(r *http.Request) (*http.Response, error) {
	size, _ := strconv.ParseInt(r.URL.RawQuery, 10, 64)
	return &http.Response{
		StatusCode: http.StatusOK, ProtoMajor: 1, ProtoMinor: 1, Header: http.Header{}, Request: r,
		ContentLength: -1, Body: io.NopCloser(io.LimitReader(f, size)),
	}, nil
}

func (files) Read(p []byte) (int, error) { return len(p), nil }

// egressCluster is three nodes that share 10 MB/s. The path of a request names its class.
type egressCluster struct {
	apiCluster
	ctx       context.Context // ends the downloads
	downloads *sync.WaitGroup
}

// withEgress runs test as soon as the nodes are ready. fields are the byte budget's, and first is
// the class of the path /first.
func withEgress(t *testing.T, fields, first string, test func(egressCluster)) {
	t.Parallel()
	withAPICluster(t, listedRoster, func(c apiCluster) {
		text := c.file(fmt.Sprintf(`budgets: [{name: calls, limit: 100000/s}, {name: out, limit: 10MB/s, %s}]
listeners:
  - name: edge
    listen: "$LISTENER"
    backends: [{url: %q}]
    budget: calls
    tenant: {header: X-Tenant}
    trusted_peers: [127.0.0.0/8]
    egress: {budget: out, class: batch}
    rules: [{match: {path: /first}, budget: calls, egress: {budget: out, class: %s}}]
`, fields, c.ServeBackend(files{}), first))
		c.startReady(text)
		ctx, cancel := context.WithCancel(c.t.Context())
		e := egressCluster{c, ctx, new(sync.WaitGroup)}
		defer e.downloads.Wait()
		defer cancel()
		test(e)
	})
}

// startReady starts all three nodes, and waits until they are ready.
func (c apiCluster) startReady(text string) {
	for machine := range 3 {
		c.Start(machine, text)
	}
	unready := func(p *process) bool {
		ready, _ := p.node.Ready()
		return !ready
	}
	for began := time.Now(); slices.ContainsFunc(c.processes, unready); time.Sleep(10 * time.Millisecond) {
		if time.Since(began) > time.Minute {
			c.t.Fatal("the nodes do not get ready")
		}
	}
}

// received counts the bytes that clients have read.
type received struct{ atomic.Int64 }

func (r *received) Write(p []byte) (int, error) {
	r.Add(int64(len(p)))
	return len(p), nil
}

func (c egressCluster) get(machine int, path, tenant string, size int64, to *received) error {
	r, _ := http.NewRequestWithContext(c.ctx, http.MethodGet, fmt.Sprintf("http://%s%s?%d", c.Listener(machine), path, size), nil)
	r.Header.Set("X-Tenant", tenant)
	res, err := c.transport.RoundTrip(r)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if n, err := io.Copy(to, res.Body); n != size {
		return errors.Join(fmt.Errorf("%s with %d of %d bytes", res.Status, n, size), err)
	}
	return nil
}

// download starts endless downloads of the batch class, one at each of the machines.
func (c egressCluster) download(tenant string, machines ...int) *received {
	got := new(received)
	for _, machine := range machines {
		c.downloads.Go(func() {
			err := c.get(machine, "/batch", tenant, math.MaxInt64, got)
			if c.ctx.Err() == nil {
				c.t.Errorf("a download of %q has ended: %v", tenant, err)
			}
		})
	}
	return got
}

// wantWithin fetches one response of the path /first, and checks how long that takes.
func (c egressCluster) wantWithin(limit time.Duration, machine int, size int64, to *received) {
	c.t.Helper()
	began := time.Now()
	err := c.get(machine, "/first", "visitor", size, to)
	c.t.Logf("%d bytes took %v", size, time.Since(began).Truncate(10*time.Millisecond))
	if err != nil || time.Since(began) > limit {
		c.t.Errorf("%d bytes took %v, want at most %v; error: %v", size, time.Since(began), limit, err)
	}
}

// ratesDuring returns the bytes per second that each counter receives while do runs, and their sum.
func ratesDuring(do func(), counters ...*received) (rates []int64, sum int64) {
	began := time.Now()
	for _, r := range counters {
		rates = append(rates, r.Load())
	}
	do()
	for i, r := range counters {
		rates[i] = int64(float64(r.Load()-rates[i]) / time.Since(began).Seconds())
		sum += rates[i]
	}
	return rates, sum
}

func ratesOver(d time.Duration, counters ...*received) (rates []int64, sum int64) {
	return ratesDuring(func() { time.Sleep(d) }, counters...)
}

func (c egressCluster) wantRate(what string, got, least, most int64) {
	c.t.Helper()
	c.t.Logf("%s: %d B/s", what, got)
	if got < least || got > most {
		c.t.Errorf("%s: %d B/s, want %d to %d", what, got, least, most)
	}
}

// wantLimitInUse checks a rate measured over d: 90 % of the limit, and at most one burst above it.
func (c egressCluster) wantLimitInUse(got int64, d time.Duration) {
	c.t.Helper()
	c.wantRate("all responses", got, egressLimit*9/10, egressLimit+int64(egressLimit/d.Seconds()))
}

func TestALargeResponseGetsTheShareOfItsClass(t *testing.T) {
	withEgress(t, twoClasses, "first", func(c egressCluster) {
		batch, large := c.download("batch", 0, 0), new(received)
		time.Sleep(5 * time.Second)
		_, sum := ratesDuring(func() {
			c.wantWithin(time.Second, 1, 5*mB, large) // 0.83 s at the reserve of 6 MB/s
			time.Sleep(5 * time.Second)
			c.wantWithin(5500*time.Millisecond, 1, 30*mB, large)
		}, batch, large)
		c.wantLimitInUse(sum, 10*time.Second)
	})
}

func TestADownloadAtAnotherNodeGetsItsPartWithinASecond(t *testing.T) {
	for name, classes := range map[string]string{"one class": oneClass, "two classes": twoClasses} {
		t.Run(name, func(t *testing.T) {
			withEgress(t, classes, "batch", func(c egressCluster) {
				early := c.download("", 0, 0)
				time.Sleep(5 * time.Second)
				late := c.download("", 2)
				time.Sleep(time.Second)
				rates, _ := ratesOver(time.Second, early, late)
				c.wantRate("the late download in its second second", rates[1], 4*mB, 6*mB) // nodes of equal weight get equal parts
				rates, sum := ratesOver(5*time.Second, early, late)
				c.wantRate("the late download", rates[1], 4500*kB, 5500*kB)
				c.wantLimitInUse(sum, 5*time.Second)
			})
		})
	}
}

func TestABlockedTenantGetsNoBytes(t *testing.T) {
	withEgress(t, oneClass+", tenants: {fair: true, named: [{name: barred, limit: blocked}]}", "batch", func(c egressCluster) {
		began, got := time.Now(), new(received)
		if err := c.get(0, "/batch", "barred", kB, got); err == nil || got.Load() != 0 || time.Since(began) > time.Second {
			c.t.Errorf("%d bytes after %v, and error %v; want the response cut at once", got.Load(), time.Since(began), err)
		}
	})
}

func TestEachPacesEveryTenantOfAByteBudget(t *testing.T) {
	for each, want := range map[string]int64{"2MB/s per node": 2 * mB, "10kB/s per node": 10 * kB, "20%": 2 * mB} {
		t.Run(each, func(t *testing.T) {
			withEgress(t, oneClass+", tenants: {each: "+each+"}", "batch", func(c egressCluster) {
				many, one := c.download("many", 0, 0, 0, 0), c.download("one", 0)
				time.Sleep(3 * time.Second)
				rates, _ := ratesOver(5*time.Second, many, one)
				c.wantRate("four connections", rates[0], want*9/10, want*11/10)
				c.wantRate("one connection", rates[1], want*9/10, want*11/10)
			})
		})
	}
}
