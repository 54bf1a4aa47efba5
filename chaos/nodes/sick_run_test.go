package nodes

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/chaos/nodes/history"
	"github.com/subak-io/subak/internal/base/memnet"
)

// This file runs one case of the campaign in sick_test.go.

const (
	// Requests are judged from noticeWithin after the sickness has begun, until sickFor after it.
	noticeWithin, sickFor = 10 * time.Second, 46 * time.Second
	// leadTime is how long requests are sent before the sickness, so that the nodes know their distances.
	leadTime = 4 * time.Second
	// calmEvery is the time between two calm requests. They use a tenth of a budget, and less of a key's limit.
	calmEvery = 10 * time.Second / initBudget
	slowAfter = 500 * time.Millisecond
	// A deploy continues after readyWithin, even if the restarted node is not ready.
	readyWithin = 15 * time.Second
)

// experience is what the callers at the healthy nodes got.
type experience struct {
	refused, slow float64 // percent of the calm requests
	flood         float64 // percent of the healthy nodes' own parts of the budget
}

func (e experience) String() string {
	return fmt.Sprintf("%.1f %% refused, %.1f %% slow, a flood gets %.0f %%", e.refused, e.slow, e.flood)
}

// sickRun is the state of one run. One goroutine injects the faults and starts the requests.
type sickRun struct {
	*virtual
	sickPlan
	file     string
	rand     *rand.Rand
	position []time.Duration // by machine; the distance between two is the delay of their link
	faultAt  time.Time
	isBad    bool // the sickness is in effect; written within Change

	serving  []int // the healthy machines to which a load balancer sends requests
	restarts rollingRestart

	requests                sync.WaitGroup
	judged, refused, slowed atomic.Int64
	refusedEarly            sync.Once
	floodAdmitted           int
	ownParts                float64 // in requests, during the judged time
}

// runSick runs a plan. If dead is set, the sick node is killed instead. inspect is called for each second of the
// sickness, unless it is nil.
func runSick(t *testing.T, p sickPlan, dead bool, inspect func(*sickRun)) (e experience) {
	plan, root := &Plan{Seed: p.seed, Setup: history.Setup{Nodes: p.nodes}}, memoryDir(t)
	synctest.Test(t, func(t *testing.T) {
		r := &sickRun{virtual: newVirtual(t, plan, root, nodeLog()), sickPlan: p, rand: rand.New(rand.NewPCG(p.seed, 107))}
		defer r.close()
		r.startCluster()
		r.faultAt = time.Now().Add(leadTime)
		r.run(dead, inspect)
		r.requests.Wait()
		percent := func(n int64) float64 { return 100 * float64(n) / float64(r.judged.Load()) }
		e = experience{percent(r.refused.Load()), percent(r.slowed.Load()), 100}
		if p.floodedNodes > 0 {
			e.flood = 100 * float64(int64(r.floodAdmitted)+r.judged.Load()-r.refused.Load()) / r.ownParts
		}
	})
	return e
}

func (r *sickRun) startCluster() {
	r.file = r.useInitFiles(r.job, r.auto)
	machineAt := map[string]int{}
	for machine := range r.nodes {
		machineAt[gossipAddress(machine)] = machine
		r.position = append(r.position, time.Duration(r.rand.IntN(10))*10*time.Millisecond)
	}
	r.net.SetLinks(func(from, to string) memnet.Link { return r.link(machineAt[from], machineAt[to]) })
	for machine := range r.nodes {
		r.Start(machine, r.file+bootstrapLine)
		if machine != r.sick {
			r.serving = append(r.serving, machine)
		}
	}
	awaitWithin(r.t, settleMax, "all nodes are ready members", func() bool {
		return !slices.ContainsFunc(r.processes, func(p *process) bool {
			s := p.node.Status()
			return !s.Ready || len(s.Members) < r.nodes
		})
	})
}

func (r *sickRun) link(from, to int) memnet.Link {
	l := memnet.Link{Delay: latency, Jitter: latency}
	if r.distant {
		l.Delay += (r.position[from] - r.position[to]).Abs()
	}
	if !r.isBad || from != r.sick && to != r.sick {
		return l
	}
	onePeer := (r.sick + 1) % r.nodes
	switch r.sickness {
	case isCutOff:
		l.Cut = true
	case cannotSend:
		l.Cut = from == r.sick
	case cannotReceive:
		l.Cut = to == r.sick
	case losesOnePeer:
		l.Cut = from == onePeer || to == onePeer
	default:
		l.Loss = r.loss
		l.Delay += r.delay
	}
	return l
}

func (r *sickRun) run(dead bool, inspect func(*sickRun)) {
	var turnAt time.Duration // when the sickness next begins or ends
	for at := -leadTime; at < sickFor; at += calmEvery {
		for turnAt <= at {
			time.Sleep(time.Until(r.faultAt.Add(turnAt)))
			turnAt += r.turn(dead)
		}
		time.Sleep(time.Until(r.faultAt.Add(at)))
		if at-calmEvery < r.operationAt && r.operationAt <= at {
			r.operate()
		}
		r.restarts.advance(r)
		r.sendCalm(at)
		r.flood(at >= noticeWithin)
		if inspect != nil && at >= 0 && at%time.Second == 0 {
			inspect(r)
		}
	}
}

// turn begins or ends the sickness, and returns the time until the next turn.
func (r *sickRun) turn(dead bool) time.Duration {
	if dead {
		r.crash(r.sick)
		return forever
	}
	r.net.Change(func() { r.isBad = !r.isBad })
	switch {
	case r.sickness == pauses:
		r.Pause(r.sick, r.isBad)
	case r.sickness == hasHungDisk:
		r.HangDisk(r.sick, r.isBad)
	case r.sickness == crashes && r.isBad:
		r.crash(r.sick)
	case r.sickness == crashes:
		r.Start(r.sick, r.file)
	}
	if r.isBad {
		return r.badFor
	}
	return r.wellFor
}

func (r *sickRun) operate() {
	switch r.operation {
	case reloadAll:
		r.file = strings.NewReplacer(r.job.raise...).Replace(r.file)
		for machine, p := range r.processes {
			if !p.Killed() {
				r.Reload(machine, r.file)
			}
		}
	case restartOne:
		r.restarts.queue = []int{r.serving[0]}
	case deployAll:
		r.restarts.queue = slices.Clone(r.serving)
	case noOperation:
	}
}

// rollingRestart restarts machines one after the other, each when the one before is ready.
type rollingRestart struct {
	queue     []int
	stopping  bool
	startedAt time.Time // of the first machine in the queue, or zero
}

func (s *rollingRestart) advance(r *sickRun) {
	if len(s.queue) == 0 {
		return
	}
	machine := s.queue[0]
	p := r.processes[machine]
	switch {
	case !s.startedAt.IsZero():
		if ready, _ := p.node.Ready(); ready || time.Since(s.startedAt) > readyWithin {
			r.serving = append(r.serving, machine)
			*s = rollingRestart{queue: s.queue[1:]}
		}
	case !s.stopping:
		r.serving = slices.DeleteFunc(r.serving, func(m int) bool { return m == machine })
		s.stopping = true
		p.terminate()
	case p.Killed():
		r.Start(machine, r.file)
		s.startedAt = time.Now()
	}
}

// sendCalm starts a request at a healthy node, and sometimes one at the sick node.
func (r *sickRun) sendCalm(at time.Duration) {
	machine, key := r.serving[int(r.rand.Float64()*float64(len(r.serving)))], r.rand.IntN(initKeys)
	r.requests.Go(func() {
		began := time.Now()
		served := r.call(machine, key)
		// This control shows that the requests are calm. It leaves out the start of the traffic, which follows that of the nodes at once.
		if !served && at > -leadTime/2 && time.Now().Before(r.faultAt) {
			r.refusedEarly.Do(func() {
				r.t.Errorf("machine %d refuses a calm request %v before the sickness\n%v", machine, -at, r.sickPlan)
			})
		}
		if at < noticeWithin {
			return
		}
		r.judged.Add(1)
		if !served {
			r.refused.Add(1)
		}
		if time.Since(began) > slowAfter {
			r.slowed.Add(1)
		}
	})
	if r.rand.IntN(r.nodes-1) == 0 && r.busySick {
		r.requests.Go(func() { r.call(r.sick, key) })
	}
}

// call sends the job's request for a key, and reports whether it was served.
func (r *sickRun) call(machine, key int) (served bool) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	request, _ := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+r.Listener(machine), nil) // the URL is valid
	target, body := r.job.prepare(request, key)
	request.URL.Path, request.URL.RawQuery, _ = strings.Cut(target, "?")
	if body != "" {
		request.Header.Set("Content-Type", "application/json")
		request.Method = http.MethodPost
		request.Body, request.ContentLength = io.NopCloser(strings.NewReader(body)), int64(len(body))
	}
	response, err := r.Transport().RoundTrip(request)
	if err != nil {
		return false
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	return err == nil && response.StatusCode == http.StatusOK && !bytes.Contains(text, []byte(`"allowed":false`))
}

// flood offers twice the budget's limit in its lowest class.
func (r *sickRun) flood(judged bool) {
	if r.floodedNodes == 0 {
		return
	}
	const perStep = initBudget * int(calmEvery) / int(time.Second)
	flooded := r.serving[:min(r.floodedNodes, len(r.serving))]
	admitted := 0
	for range 2 * perStep {
		class, err := r.processes[flooded[r.rand.IntN(len(flooded))]].node.Class("api", r.job.floodedClass)
		r.check(err)
		if class.Allow() {
			admitted++
		}
	}
	if judged {
		r.floodAdmitted += admitted
		r.ownParts += float64(perStep*len(r.serving)) / float64(r.nodes)
	}
}
