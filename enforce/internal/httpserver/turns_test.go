package httpserver

import (
	"testing"
	"testing/synctest"
)

func TestANewConnectionDoesNotWaitBehindRefusedOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		queue := newTurns()
		for range cap(queue.refused) { // as if refused connections were ahead, and the processors were busy
			queue.refused <- struct{}{}
		}
		refused := cap(queue.held) + 1
		for range refused {
			go queue.await(true)
		}
		if synctest.Wait(); !queue.backlogged() {
			t.Error("the refused connections do not wait")
		}
		if queue.await(false); queue.waiting.Load() != int64(refused) {
			t.Errorf("%d connections wait after the new one has passed, want %d", queue.waiting.Load(), refused)
		}
		<-queue.refused
		if synctest.Wait(); queue.waiting.Load() != 0 {
			t.Errorf("%d connections still wait", queue.waiting.Load())
		}
	})
}
