package httpserver

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestANewConnectionDoesNotWaitBehindRefusedOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		queue := newTurns()
		for range cap(queue.refused) { // as if refused connections were ahead, and the processors were busy
			queue.refused <- struct{}{}
		}
		refused := len(queue.all) + 1
		for range refused {
			go queue.await(true)
		}
		synctest.Wait()
		if !queue.backlogged() {
			t.Error("the refused connections do not wait")
		}
		queue.await(false)
		if queue.waiting.Load() != int64(refused) {
			t.Errorf("%d connections wait after the new one has passed, want %d", queue.waiting.Load(), refused)
		}
		<-queue.refused
		synctest.Wait()
		if queue.waiting.Load() != 0 {
			t.Errorf("%d connections still wait", queue.waiting.Load())
		}
	})
}

func TestNoConnectionIsResumedEarlyWhileReadersWaitForTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const fill = time.Second
		s := &pauses{begin: time.Now(), turns: newTurns(), queues: map[LimitID]*resumeQueue{}}
		p := &Pauser{of: s, wake: make(chan struct{}, 1), last: Refusal{Fill: fill}}
		p.until.Store(int64(time.Minute))
		s.turns.waiting.Store(int64(len(s.turns.all)) + 1)
		defer p.enter()()
		time.Sleep(5 * fill)
		if !p.isPaused() {
			t.Error("the connection was resumed despite the backlog")
		}
		s.turns.waiting.Store(0)
		time.Sleep(fill / 2)
		if p.isPaused() {
			t.Error("the connection is still paused after the backlog")
		}
	})
}

func TestWhichReadsWaitForATurn(t *testing.T) {
	for name, tc := range map[string]struct {
		prepare func(*Pauser)
		waiting int64
	}{
		"after a refusal":        {func(*Pauser) {}, 1},
		"after an expired pause": {func(p *Pauser) { p.until.Store(1) }, 1},
		"after an admission":     {func(p *Pauser) { p.served.Store(true) }, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := &Pauser{of: &pauses{begin: time.Now().Add(-time.Second), turns: newTurns()}}
			queue := p.of.turns
			for range queue.all {
				<-queue.free
			}
			p.requests.Store(1)
			tc.prepare(p)
			go p.delay(func() bool { return false })
			synctest.Wait()
			if queue.waiting.Load() != tc.waiting {
				t.Errorf("%s: %d reads wait, want %d", name, queue.waiting.Load(), tc.waiting)
			}
			queue.free <- queue.all[0]
		})
	}
}

type checkedContext struct {
	context.Context
	checks int
}

func (c *checkedContext) Err() error {
	c.checks++
	return nil
}

func TestWaitingForABusyReaderTakesFewChecks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		request, began := &checkedContext{Context: t.Context()}, time.Now()
		new(conn).awaitReader(request)
		if took := time.Since(began); request.checks > 12 || took < backlogWait || took > 2*backlogWait {
			t.Errorf("%d checks in %s", request.checks, took)
		}
	})
}
