package volume

import (
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func lasting(d time.Duration) func() error {
	return func() error {
		time.Sleep(d)
		return nil
	}
}

func TestAHangDelaysCallersOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v, began := New("data", nil), time.Now()
		if err := v.Lane(Prompt).Do(lasting(time.Minute)); !errors.Is(err, ErrOverdue) {
			t.Errorf("the first operation returns %v", err)
		}
		other := v.Lane(Background)
		if err := other.Do(func() error { panic("begun during a hang") }); !errors.Is(err, ErrHanging) {
			t.Errorf("the second operation returns %v", err)
		}
		if waited := time.Since(began); waited != Prompt || !v.Hangs() || !v.SlowSince(began) {
			t.Errorf("waited %v; hangs: %t", waited, v.Hangs())
		}
		time.Sleep(time.Minute)
		if err := other.Do(lasting(0)); err != nil || v.Hangs() {
			t.Errorf("after the hang: %v", err)
		}
	})
}

func TestLateWritesKeepTheirOrderAndPrecedeTheRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v, events := New("data", nil), make(chan string, 3)
		event := func(name string, after time.Duration) func() error {
			return func() error {
				time.Sleep(after)
				events <- name
				return nil
			}
		}
		lane, began := v.Lane(Prompt), time.Now()
		lane.Go(event("old", time.Minute))
		lane.Go(event("new", time.Second))
		if err := v.Release(event("unlock", 0)); err != nil || time.Since(began) != Prompt {
			t.Errorf("Release returns %v after %v", err, time.Since(began))
		}
		if got := []string{<-events, <-events, <-events}; !slices.Equal(got, []string{"old", "new", "unlock"}) {
			t.Errorf("the order is %v", got)
		}
	})
}

func TestADiskThatIsAlwaysSlowStillWorks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lane := New("data", nil).Lane(Prompt)
		for i := range 4 {
			if err := lane.Do(lasting(5 * time.Second)); (err == nil) != (i > 0) {
				t.Errorf("operation %d returns %v", i, err)
			}
			time.Sleep(5 * time.Second)
		}
	})
}

func TestProgressRestartsTheDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		err := New("data", nil).Lane(Prompt).Stream(func(progress func()) error {
			for range 60 {
				time.Sleep(time.Second)
				progress()
			}
			return nil
		})
		if err != nil {
			t.Error(err)
		}
	})
}

func TestStepsWithoutCPUAreNotBlamedOnTheDisk(t *testing.T) {
	var w wait
	for range 10 {
		w.add(step)
		w.add(3 * step)
	}
	if w.total >= Prompt || w.latest >= noticeable {
		t.Errorf("a throttled process has waited for its disk: %+v", w)
	}
}

func TestAQuickDiskIsNeitherSlowNorHanging(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v, began := New("data", nil), time.Now()
		if err := v.Lane(Prompt).Do(lasting(250 * time.Millisecond)); err != nil || v.Hangs() || v.SlowSince(began) {
			t.Errorf("got %v; hangs: %t, slow: %t", err, v.Hangs(), v.SlowSince(began))
		}
	})
}

func TestReleaseWaitsForAWriteAndReturnsTheErrorOfUnlocking(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v, began, failed := New("data", nil), time.Now(), errors.New("failed")
		v.Lane(Prompt).Go(lasting(time.Second))
		if err := v.Release(func() error { return failed }); !errors.Is(err, failed) || time.Since(began) != time.Second {
			t.Errorf("Release returns %v after %v", err, time.Since(began))
		}
	})
}

func TestAHangEndsTheWaitsOfOtherLanes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v, began := New("data", nil), time.Now()
		v.Lane(Prompt).Go(lasting(time.Minute))
		if err := v.Lane(Background).Do(lasting(time.Minute)); !errors.Is(err, ErrOverdue) || time.Since(began) > Prompt+step {
			t.Errorf("got %v after %v", err, time.Since(began))
		}
		time.Sleep(time.Minute)
	})
}

func TestOnlyASlowDiskExtendsTheDeadlineAndOnlyUpToABound(t *testing.T) {
	for earlier, want := range map[time.Duration]time.Duration{3 * time.Second: 6 * time.Second, 7 * time.Second: slowMax, time.Minute: Prompt} {
		synctest.Test(t, func(t *testing.T) {
			lane := New("data", nil).Lane(Prompt)
			lane.Go(lasting(earlier))
			time.Sleep(earlier + time.Second)
			began := time.Now()
			if err := lane.Do(lasting(time.Minute)); !errors.Is(err, ErrOverdue) || time.Since(began) != want {
				t.Errorf("after an operation of %v: got %v after %v, want %v", earlier, err, time.Since(began), want)
			}
			time.Sleep(time.Minute)
		})
	}
}

func TestAMutexHasOneHolderAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m Mutex
		var holders sync.WaitGroup
		began := time.Now()
		for range 3 {
			holders.Go(func() {
				m.Lock()
				defer m.Unlock()
				time.Sleep(time.Second)
			})
		}
		holders.Wait()
		if took := time.Since(began); took != 3*time.Second {
			t.Errorf("three holders of a second each took %v", took)
		}
	})
}
