//go:build slow

package nodes

import (
	"context"
	"fmt"
	"io"
	"math"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/tier"
)

// floodClient is one connection that floods a node. With more than one stream it uses HTTP/2.
type floodClient struct {
	machine, streams int
	rate             int  // requests per second of all streams, if responses take no time
	sameURL          bool // nearly all requests are then early retries
	paced            bool // it keeps its rate, and so sends a backlog after a pause
}

// floodResult has rates per second.
type floodResult struct{ admitted, refused float64 }

const (
	floodWarmup = 2 * time.Second // the time that nodes get to borrow
	floodLength = 4 * time.Second
)

// floodCluster floods three nodes that have the given limit, and returns what each client got after the
// warmup. listener has further fields of their listener.
func floodCluster(t *testing.T, limit, listener string, clients []floodClient) []floodResult {
	results := make([]floodResult, len(clients))
	withAPICluster(t, listedRoster, func(c apiCluster) {
		backend := c.ServeBackend(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
		for machine := range 3 {
			c.Start(machine, c.file(fmt.Sprintf("%s\nlisteners: [{name: web, listen: \"$LISTENER\", backends: [{url: %q}], %s}]\n", limit, backend, listener)))
		}
		time.Sleep(8 * time.Second)
		var all sync.WaitGroup
		for i, client := range clients {
			all.Go(func() { results[i] = client.run(c) })
		}
		all.Wait()
	})
	return results
}

func (f floodClient) run(c apiCluster) floodResult {
	transport := &http.Transport{DialContext: c.net.Dial, Protocols: new(http.Protocols)}
	transport.Protocols.SetHTTP1(f.streams == 1)
	transport.Protocols.SetUnencryptedHTTP2(f.streams > 1)
	conn, err := transport.NewClientConn(c.t.Context(), "http", c.Listener(f.machine))
	if err != nil {
		c.t.Error(err)
		return floodResult{}
	}
	defer conn.Close()
	began, gap := time.Now(), time.Duration(f.streams)*time.Second/time.Duration(f.rate)
	ctx, cancel := context.WithTimeout(c.t.Context(), floodWarmup+floodLength)
	defer cancel()
	var streams sync.WaitGroup
	var sent, admitted, refused atomic.Int64
	for stream := range f.streams {
		streams.Go(func() {
			for due := began.Add(gap * time.Duration(stream) / time.Duration(f.streams)); ctx.Err() == nil; due = due.Add(gap) {
				time.Sleep(time.Until(due))
				url := "http://site/"
				if !f.sameURL {
					url += fmt.Sprint(sent.Add(1))
				}
				r, _ := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
				res, err := conn.RoundTrip(r)
				if err != nil {
					return
				}
				io.Copy(io.Discard, res.Body)
				res.Body.Close()
				if counts := time.Since(began) >= floodWarmup; counts && res.StatusCode == http.StatusOK {
					admitted.Add(1)
				} else if counts {
					refused.Add(1)
				}
				if !f.paced {
					due = time.Now()
				}
			}
		})
	}
	streams.Wait()
	return floodResult{float64(admitted.Load()) / floodLength.Seconds(), float64(refused.Load()) / floodLength.Seconds()}
}

func TestAPausedFloodGetsWhatAnUnpausedOneGets(t *testing.T) {
	limit, refusals := 1000, 20
	if !tier.Full() {
		limit, refusals = 200, 4
	}
	budget := fmt.Sprintf("budgets: [{name: origin, limit: %d/s}]", limit)
	key := func(fields string) string {
		return fmt.Sprintf("key_limits: [{name: site, per: {host: true}, limit: %d/s, %s}]", limit, fields)
	}
	const classes = "classes: [{name: reads, reserve: 60%, match: {method: [HEAD]}}, {name: other, reserve: 40%}]"
	one, hundred := floodClient{streams: 1, rate: 4 * limit}, floodClient{streams: 100, rate: 4 * limit}
	few := floodClient{streams: 4, rate: 4 * limit} // one stream cannot use a key whose owner is a round trip away
	second := floodClient{machine: 1, streams: 1, rate: 2 * limit}
	// Beside early retries, one stream has no single result to compare with; see the next test.
	steady := floodClient{machine: 1, streams: 100, rate: 2 * limit, paced: true}
	for name, tc := range map[string]struct {
		limit   string
		clients []floodClient
		short   bool
	}{
		"budget, 1 stream":             {budget, []floodClient{one}, true},
		"budget, 100 streams":          {budget, []floodClient{hundred}, false},
		"budget, one URL":              {budget, []floodClient{{streams: 1, rate: 4 * limit, sameURL: true}}, false},
		"budget, two nodes":            {budget, []floodClient{one, second}, false},
		"budget, one URL and new URLs": {budget, []floodClient{{streams: 1, rate: 4 * limit, sameURL: true}, steady}, false},
		"budget, fixed rates":          {budget, []floodClient{{streams: 100, rate: limit * 3 / 2, paced: true}, {machine: 1, streams: 100, rate: limit * 3 / 4, paced: true}}, false},
		"key with a window":            {key("window: fixed"), []floodClient{few}, false},
		"key with a sliding window":    {key("window: sliding"), []floodClient{hundred}, false},
		"key with a bucket":            {key(fmt.Sprint("burst: ", limit/10)), []floodClient{few}, false},
		"key with classes":             {key(classes), []floodClient{hundred}, false},
	} {
		if !tier.Full() && !tc.short {
			continue
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			listener := ""
			if tc.limit == budget {
				listener = "budget: origin, "
			}
			want := floodCluster(t, tc.limit, listener+"limits: {}", tc.clients)
			got := floodCluster(t, tc.limit, listener+fmt.Sprintf("limits: {refusals: %d/s}", refusals), tc.clients)
			t.Logf("admitted and refused per second: %.0f without pauses, %.0f with", want, got)
			for i, client := range tc.clients {
				if math.Abs(got[i].admitted-want[i].admitted) > float64(limit)/10 {
					t.Errorf("client %d got %.0f/s with pauses, and %.0f/s without", i, got[i].admitted, want[i].admitted)
				}
				if client.streams == 1 && got[i].refused > want[i].refused/10 {
					t.Errorf("client %d was refused %.0f/s with pauses, and %.0f/s without", i, got[i].refused, want[i].refused)
				}
			}
		})
	}
}

// One central limiter would give a client with new URLs the whole limit. A cluster gives it all but the
// base of the node with early retries. It gets that base too for as long as it is not flooded, because it
// then fetches the tokens that early retries must leave.
func TestNewURLsOnOneStreamGoBeforeEarlyRetriesAtAnotherNode(t *testing.T) {
	const limit = 1000
	clients := []floodClient{{streams: 1, rate: 4 * limit, sameURL: true}, {machine: 1, streams: 1, rate: 2 * limit}}
	for _, limits := range []string{"{}", fmt.Sprintf("{refusals: %d/s}", limit/50)} {
		t.Run(limits, func(t *testing.T) {
			t.Parallel()
			got := floodCluster(t, fmt.Sprintf("budgets: [{name: origin, limit: %d/s}]", limit), "budget: origin, limits: "+limits, clients)
			t.Logf("admitted and refused per second: %.0f", got)
			retries, fresh := got[0].admitted, got[1].admitted
			if fresh < 0.6*limit || retries+fresh < 0.9*limit {
				t.Errorf("new URLs got %.0f/s and early retries %.0f/s, want 60 %% of the limit for the first and 90 %% for both", fresh, retries)
			}
		})
	}
}
