package scaling

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
	"time"
)

// clients is how many requests may be under way, so that a slow node delays no others.
const clients = 64

var web = &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{MaxIdleConnsPerHost: clients}}

func succeeds(url string) bool {
	resp, err := web.Get(url)
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	_, _ = io.Copy(io.Discard, resp.Body)
	return resp.StatusCode < 300
}

// probe marks the node as ready once it says so.
func (n *node) probe(ctx context.Context, url string) {
	for ctx.Err() == nil && !succeeds(url) {
		time.Sleep(250 * time.Millisecond)
	}
	n.ready.Store(true)
}

// pick returns the next of the nodes that are ready, or of those that are not; nil if none.
func (f *fleet) pick(turn int, ready bool) *node {
	f.mu.Lock()
	defer f.mu.Unlock()
	nodes := slices.DeleteFunc(slices.Clone(f.nodes), func(n *node) bool { return n.ready.Load() != ready })
	if len(nodes) == 0 {
		return nil
	}
	return nodes[turn%len(nodes)]
}

type request struct{ sent, answered time.Time }

type load struct {
	*fleet
	end func()

	counting sync.Mutex
	offered  int
	admitted []request
}

// flood offers twice the limit to the ready nodes, as a load balancer would. The others get
// a trickle on top, so that the bound covers them too.
func (f *fleet) flood() *load {
	ctx, cancel := context.WithCancel(f.Context())
	var running sync.WaitGroup
	l := &load{fleet: f, end: func() { cancel(); running.Wait() }}
	f.Cleanup(l.end)
	turns := make(chan int)
	running.Go(func() {
		defer close(turns)
		for turn, due := 0, time.Now(); ctx.Err() == nil; turn++ {
			due = due.Add(time.Second / time.Duration(2**limit))
			time.Sleep(time.Until(due))
			turns <- turn
		}
	})
	for range clients {
		running.Go(func() {
			for turn := range turns {
				if l.send(f.pick(turn, true)); turn%10 == 0 {
					l.send(f.pick(turn/10, false))
				}
			}
		})
	}
	return l
}

func (l *load) send(n *node) {
	if n == nil {
		return
	}
	sent := time.Now()
	ok := succeeds("http://" + n.door + "/check")
	l.counting.Lock()
	defer l.counting.Unlock()
	if n.ready.Load() {
		l.offered++
	}
	if ok {
		l.admitted = append(l.admitted, request{sent, time.Now()})
	}
}

func (l *load) counts() (offered, admitted int) {
	l.counting.Lock()
	defer l.counting.Unlock()
	return l.offered, len(l.admitted)
}

// phase logs how much of the budget is used while run runs. With -stay, that must be at
// least the given percentage.
func (l *load) phase(name string, least float64, run func()) {
	l.Helper()
	start := time.Now()
	offeredBefore, admittedBefore := l.counts()
	run()
	offered, admitted := l.counts()
	percent := time.Since(start).Seconds() * float64(*limit) / 100
	demand, use := float64(offered-offeredBefore)/percent, float64(admitted-admittedBefore)/percent
	l.Logf("%s: %.1f%% of the budget used, %.0f%% offered", name, use, demand)
	switch {
	case *stay == 0:
	case demand < 180:
		l.Errorf("%s: the load generator fell behind, so this machine is too busy to measure", name)
	case use < least:
		l.Errorf("%s: want at least %.0f%% used", name, least)
	}
}

// calmDown waits until saved tokens are spent, which would count as use in the next phase.
func calmDown() { time.Sleep(min(*stay, 2*time.Second)) }

func (l *load) steady(nodes int) {
	l.Helper()
	if *stay > 0 {
		l.phase(fmt.Sprintf("%d nodes", nodes), 97, func() { time.Sleep(*stay) })
	}
}

// verify ends the load, and checks the limit over every window.
func (l *load) verify() {
	if l.end(); len(l.admitted) == 0 {
		l.Fatal("nothing was admitted")
	}
	for i, first := range l.admitted { // in the order of their answers
		from := first.sent
		for j, last := range l.admitted[i:] {
			if last.sent.Before(from) {
				from = last.sent
			}
			// Each node's bucket has room for at least one request.
			if window := last.answered.Sub(from); float64(j+1) > float64(*limit)*(window.Seconds()+1)+float64(*most) {
				l.Fatalf("%d requests were admitted in %v", j+1, window)
			}
		}
	}
	l.Logf("the limit of %d/s held in every window", *limit)
}
