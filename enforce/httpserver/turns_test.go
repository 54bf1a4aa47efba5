package httpserver

import (
	"context"
	"runtime"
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
			go queue.await(refusedReader)
		}
		synctest.Wait()
		if !queue.backlogged() {
			t.Error("the refused connections do not wait")
		}
		queue.await(promptReader)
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

func TestANewConnectionDoesNotWaitBehindThoseThatWereOpenedInAdvance(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	synctest.Test(t, func(t *testing.T) {
		s := &pauses{begin: time.Now(), turns: newTurns()}
		defer s.turns.close()
		open := func() *Pauser {
			p := &Pauser{of: s}
			p.beginHTTP2()
			return p
		}
		turn := <-s.turns.free // as if the processor were busy
		var flood []*Pauser
		for range 100 {
			flood = append(flood, open())
		}
		time.Sleep(time.Second)
		for _, p := range flood {
			go p.awaitTurn()
		}
		synctest.Wait()
		go func() {
			synctest.Wait()
			s.turns.free <- turn
		}()
		open().awaitTurn()
		if ahead := len(flood) - int(s.turns.waiting.Load()); ahead > len(flood)/10 {
			t.Errorf("%d of %d connections were read before the new one", ahead, len(flood))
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
